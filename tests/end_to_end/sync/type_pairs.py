"""The work of `type_pairs`, in its scratch directory.

The adopter has a column of each of its types, in as many equal tables as a partner has types. At a partner, all columns of a table
have one type. The columns that `join` objects to stay local. Each partner gets the rows and copies them, and the adopter must get
copies that equal its own rows.
"""
import json, os, re, subprocess, sys

TALLY, POSTGRES_BIN = sys.argv[1:3]
HERE = os.getcwd()


def quoted(*texts):
    return ["'" + text.replace("'", "''") + "'" for text in texts]


def integers(bits, is_signed=True):
    return [str(n) for n in ((-(2 ** (bits - 1)), 2 ** (bits - 1) - 1) if is_signed else (0, 2**bits - 1))] + ["1", "100"]


def decimals(precision, scale):
    largest = "9" * (precision - scale) + ("." + "9" * scale if scale else "")
    return [largest, "-" + largest, "0", "10"] + (["0." + "1".rjust(scale, "0"), "2.5"] if scale else [])


def texts(length):
    return quoted("", "007", "1.50", "it's ", "\\ 中\t1e3", "\U0001F600" * length)


def times(digits, first="0001-01-01", last="9999-12-31"):
    fraction = lambda text: "." + text[:digits] if digits else ""
    return quoted(
        f"{first} 00:00:00", f"{last} 23:59:59" + fraction("999999"), "2026-03-29 02:30:00", "2026-01-02 03:04:05" + fraction("120000")
    )


DATES = quoted("0001-01-01", "9999-12-31", "2024-02-29")
SINGLES = ["0", "2", "0.1", "16777216", "3.4e38", "1.2e-38"]
DOUBLES = ["0", "2", "0.1", "0.30000000000000004", "1.7976931348623157e308", "-2.3e-308"]
NO_NUMBERS = quoted("NaN", "-Infinity")
UUIDS = quoted("00000000-0000-0000-0000-000000000000", "ffffffff-ffff-ffff-ffff-ffffffffffff", "123e4567-e89b-42d3-a456-426614174000")
DOCUMENTS = quoted('{ "b":1.50,  "a":"中" }', "[]", "1.0", "null")
BYTES = ["", "00", "00ff20", "ff" * 8]

# By database and type: values as SQL.
TYPES = {
    "postgresql": {
        "smallint": integers(16),
        "integer": integers(32),
        "bigint": integers(64),
        "numeric(9,2)": decimals(9, 2),
        "numeric(18,0)": decimals(18, 0),
        "numeric(38,10)": decimals(38, 10),
        "numeric": ["9" * 30 + ".9999", "-0.0001", "10.0000"],
        "real": SINGLES + NO_NUMBERS,
        "double precision": DOUBLES + NO_NUMBERS,
        "boolean": ["true", "false"],
        "varchar(8)": texts(8),
        "char(8)": texts(8),
        "varchar(64)": texts(64),
        "text": texts(300),
        "mood": quoted("new", "1"),
        "bytea": [f"'\\x{digits}'" for digits in BYTES],
        "date": DATES,
        "timestamp(0)": times(0),
        "timestamp": times(6),
        "timestamptz(3)": times(3),
        "timestamptz": times(6),
        "time": quoted("00:00", "23:59:59.999999"),
        "uuid": UUIDS,
        "json": DOCUMENTS,
        "jsonb": DOCUMENTS,
        "integer[]": quoted("{}", "{1,NULL}"),
    },
    "mariadb": {
        "tinyint": integers(8),
        "int": integers(32),
        "int unsigned": integers(32, False),
        "bigint": integers(64),
        "bigint unsigned": integers(64, False),
        "decimal(9,2)": decimals(9, 2),
        "decimal(38,10)": decimals(38, 10),
        "float": SINGLES,
        "double": DOUBLES,
        "bit(8)": integers(8, False),
        "year": ["0", "1901", "2155"],
        "varchar(8)": texts(8),
        "char(8)": texts(8),
        "varchar(64)": texts(64),
        "varchar(64) charset latin1": quoted("", "é "),
        "text": texts(300),
        "mediumtext": texts(300),
        "enum('new','1')": quoted("new", "1"),
        "binary(8)": [f"x'{digits}'" for digits in BYTES],
        "mediumblob": [f"x'{digits}'" for digits in BYTES],
        "date": DATES,
        "datetime": times(0),
        "datetime(6)": times(6),
        "timestamp(6) null": times(6, "1970-01-02", "2038-01-18"),
        "time(6)": quoted("-838:59:59", "01:02:03.5"),
        "uuid": UUIDS,
    },
    "sqlite": {
        "integer": integers(64),
        "boolean": ["0", "1"],
        "real": DOUBLES + ["9e999"],
        "decimal(9,2)": decimals(9, 2),
        "varchar(8)": texts(8),
        "text": texts(300),
        "blob": [f"x'{digits}'" for digits in BYTES],
        "datetime": times(0) + times(6)[1::2],
        "": integers(64),
    },
}
CHOSEN_FIELDS = {"numeric": "decimal:4", "": "int64"}
ROWS = max(len(values) for types in TYPES.values() for values in types.values())
TABLES = max(map(len, TYPES.values()))


def run(command, text=None, codes=(0,)):
    done = subprocess.run(command, input=text, text=True, capture_output=True, timeout=300, env={**os.environ, "PGCLIENTENCODING": "UTF8"})
    if done.returncode not in codes:
        sys.exit(f"exit {done.returncode}: {' '.join(command)[:200]}\n{done.stdout[-3000:]}{done.stderr[-3000:]}")
    return done


class Database:
    def __init__(self, kind, name):
        self.kind, self.name, self.file, self.types = kind, name, name + ".toml", list(TYPES[kind])
        if kind == "postgresql":
            self.client = [POSTGRES_BIN + "/psql", "-qXAt", "-v", "ON_ERROR_STOP=1", "-h", HERE + "/pg", "-U", "tally"]
            self.target = f"postgresql://host={HERE}/pg dbname={name} user=tally"
            run(self.client + ["postgres"], f"create database {name}")
            self.client.append(name)
            self.sql("create type mood as enum ('new', '1')")
        elif kind == "mariadb":
            self.client = [
                "mariadb",
                "--no-defaults",
                "-S",
                HERE + "/maria/socket",
                "-u",
                "root",
                "--default-character-set=utf8mb4",
                "-NB",
                "--init-command=set sql_mode = 'STRICT_ALL_TABLES,NO_BACKSLASH_ESCAPES', time_zone = '+00:00'",
            ]
            self.target = f"mysql://unix_socket={HERE}/maria/socket db={name} user=root"
            run(self.client, f"create database {name} charset utf8mb4")
            self.client.append(name)
        else:
            self.client, self.target = ["sqlite3", "-bail", name + ".db"], f"sqlite3://{HERE}/{name}.db"

    def sql(self, *statements):
        return run(self.client, "".join(statement + ";\n" for statement in statements)).stdout.splitlines()

    def create(self, types_of_tables):
        self.sql(
            *(
                f"create table t{table} (id bigint primary key, {', '.join(f'c{i} {name}' for i, name in enumerate(types))})"
                for table, types in enumerate(types_of_tables)
            )
        )

    def exact(self, value):
        """An expression that differs for values that differ."""
        return {"postgresql": "quote_nullable({0}::text)", "mariadb": "coalesce(hex(concat({0})), 'null')", "sqlite": "quote({0})"}[
            self.kind
        ].format(value)

    def synchronise(self):
        done = run([TALLY, "sync", "run", self.file, "--once"], codes=(0, 1))
        if done.returncode:
            causes = self.sql(
                "select distinct chain_table, problem from tally_inbox where problem is not null",
                "select distinct target, detail from tally_outbox where status in ('refused', 'conflict') and reason <> 'transaction'",
            )
            sys.exit(
                "\n".join(
                    [
                        f"values do not arrive in, or leave {self.name}, whose types are {dict(enumerate(self.types))}:",
                        *causes,
                        done.stdout[-1000:],
                    ]
                )
            )


def adopt(kind):
    adopter = Database(kind, "from_" + kind)
    adopter.create([adopter.types] * TABLES)
    rows = ", ".join(f"({row}, {', '.join(values[row % len(values)] for values in TYPES[kind].values())})" for row in range(ROWS))
    adopter.sql(*(f"insert into t{table} values {rows}" for table in range(TABLES)))
    chosen = [
        f"--type=t{table}.c{i}={CHOSEN_FIELDS[name]}"
        for table in range(TABLES)
        for i, name in enumerate(adopter.types)
        if name in CHOSEN_FIELDS
    ]
    run([TALLY, "sync", "adopt", "--db", adopter.target, "--file", adopter.file, "--contract", kind, "--capture", "triggers", *chosen])
    with open(adopter.file, "r+", encoding="utf-8") as file:
        settings = file.read().replace('direction = "capture"', 'direction = "both"')
        file.seek(0), file.truncate(), file.write(settings)
    proposal = re.search("[0-9a-f]{32}", run([TALLY, "contract", "propose", kind + ".lua"]).stdout)[0]
    run([TALLY, "contract", "approve", proposal])
    run([TALLY, "contract", "status", proposal, "--follow"])
    adopter.synchronise()
    return adopter


def join(adopter, kind):
    """Returns the partner, and the pairs of table and column that it shares."""
    partner = Database(kind, f"{adopter.kind}_to_{kind}")
    partner.create([name] * len(adopter.types) for name in partner.types)
    shared = {(table, column) for table in range(len(partner.types)) for column in range(len(adopter.types))}
    same_types = {(i, i) for i in range(len(partner.types)) if kind == adopter.kind}
    local = set()
    while True:
        done = run(
            [
                TALLY,
                "sync",
                "join",
                adopter.kind,
                "--db",
                partner.target,
                "--file",
                partner.file,
                "--capture",
                "triggers",
                "--column-zone",
                "Z",
                "-o",
                "json",
                "--tables",
                ",".join(f"t{table}" for table in range(len(partner.types))),
                *(f"--except=t{table}.c{column}" for table, column in local),
            ],
            codes=(0, 1),
        )
        if done.returncode == 0:
            return partner, shared - local
        found = json.loads(done.stdout)
        refused = {
            (int(re.match(r"t(\d+)", line)[1]), int(column))
            for line in found["decisions"]
            for column in re.findall(r"the column c(\d+)", line)
        }
        warned = {
            (int(table), int(column))
            for line in found["notes"]
            if "unless the writers" in line
            for table, column in re.findall(r"t(\d+)\.c(\d+)", line)
        }
        if not refused or refused & same_types:
            sys.exit(f"{partner.name} is refused for no type, or for that of the adopter: {refused & same_types or found['decisions']}")
        local |= refused | (warned - same_types)


def check(adopter, kind, first_copy):
    partner, pairs = join(adopter, kind)
    partner.synchronise()
    columns = ", ".join(f"c{i}" for i in range(len(adopter.types)))
    partner.sql(
        *(
            f"insert into t{table} select id + {first_copy}, {columns} from t{table} where id < {ROWS}"
            for table in range(len(partner.types))
        )
    )
    partner.synchronise()
    run([TALLY, "sync", "verify", partner.file])
    adopter.synchronise()
    results = adopter.sql(
        *(
            f"select count(*) from t{table} a join t{table} b on b.id = a.id + {first_copy} "
            f"where a.id < {ROWS} and {adopter.exact(f'a.c{column}')} = {adopter.exact(f'b.c{column}')}"
            for table, column in sorted(pairs)
        )
    )
    wrong = [
        (adopter.types[column], partner.types[table])
        for (table, column), count in zip(sorted(pairs), results, strict=True)
        if int(count) != ROWS
    ]
    if wrong or len(pairs) < 2 * min(len(adopter.types), len(partner.types)):
        sys.exit(f"{partner.name}: of {len(pairs)} accepted pairs, these alter values: {wrong}")
    print(f"ok  {partner.name}: {len(pairs)} of {len(adopter.types) * len(partner.types)} pairs", flush=True)


for adopter_kind in sys.argv[3:] or TYPES:
    adopted = adopt(adopter_kind)
    for number, partner_kind in enumerate(TYPES, 1):
        check(adopted, partner_kind, 100 * number)
