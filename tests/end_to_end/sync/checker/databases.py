"""The three products behind one interface. The script `run` has started their servers in `servers`."""
import sqlite3
from contextlib import closing

import psycopg2
import pymysql


class Session:
    """A connection in which each statement commits by itself, unless `begin` precedes it."""

    def __init__(self, connection, *settings):
        self.connection = connection
        for statement in settings:
            self(statement)

    def __call__(self, statement):
        with closing(self.connection.cursor()) as cursor:
            cursor.execute(statement)
            return list(cursor.fetchall()) if cursor.description else []

    def close(self):
        self.connection.close()


def is_deadlock(error):
    return getattr(error, "pgcode", None) == "40P01" or isinstance(error, pymysql.Error) and error.args[0] == 1213


class PostgreSQL:
    product, long_text, begin, for_update = "postgresql", "text", "begin", " for no key update"
    list_tables = "select schemaname || '.' || tablename from pg_tables where schemaname not in ('pg_catalog', 'information_schema')"

    def __init__(self, servers, directory, name):
        self.name, self.host = name, f"{servers}/pg"
        self.url = f"postgresql://host={self.host} dbname={name} user=erp"
        self.administer(f"create database {name} owner erp")

    def _connect(self, user, database):
        connection = psycopg2.connect(host=self.host, user=user, dbname=database, application_name="checker")
        connection.autocommit = True
        return Session(connection, "set lock_timeout = '2min'", "set synchronous_commit = local")

    def connect(self):
        return self._connect("erp", self.name)

    def administer(self, *statements):
        with closing(self._connect("tally", "postgres")) as session:
            return [session(statement) for statement in statements][-1]

    def prepare(self, session, query):
        """Returns the statement that runs it in this session, without parsing it again."""
        session(f"prepare snapshot as {query}")
        return "execute snapshot"

    def end_other_sessions(self):
        self.administer(
            "select pg_terminate_backend(pid, 10000) from pg_stat_activity "
            f"where datname = '{self.name}' and usename = 'erp' and application_name <> 'checker'"
        )

    def lock_table(self, session, table):
        session(f"begin; lock table {table} in exclusive mode")

    def drop_slots(self):
        self.end_other_sessions()
        self.administer(f"select pg_drop_replication_slot(slot_name) from pg_replication_slots where database = '{self.name}'")

    def drop(self):
        self.drop_slots()
        self.administer(f"drop database {self.name} with (force)")


class MariaDB:
    product, long_text, begin, for_update = "mariadb", "mediumtext", "begin", " for update"
    list_tables = "show tables"

    def __init__(self, servers, directory, name):
        self.name, self.socket = name, f"{servers}/maria/socket"
        self.url = f"mysql://unix_socket={self.socket} db={name} user=tally"
        self.administer(f"create database {name} collate utf8mb4_nopad_bin", f"grant all on {name}.* to tally")

    def connect(self):
        # Without gap locks, so that a transaction locks only its rows.
        return Session(
            pymysql.connect(unix_socket=self.socket, user="root", database=self.name, autocommit=True),
            "set session transaction isolation level read committed",
            "set innodb_lock_wait_timeout = 120",
        )

    def administer(self, *statements):
        with closing(Session(pymysql.connect(unix_socket=self.socket, user="root", autocommit=True))) as session:
            return [session(statement) for statement in statements][-1]

    def prepare(self, session, query):
        session(f'prepare snapshot from "{query}"')
        return "execute snapshot"

    def end_other_sessions(self):
        for (number,) in self.administer(f"select id from information_schema.processlist where db = '{self.name}' and user = 'tally'"):
            try:
                self.administer(f"kill {number}")
            except pymysql.Error as error:
                if error.args[0] != 1094:  # it has ended by itself
                    raise

    def lock_table(self, session, table):
        session(f"lock tables {table} read")

    def drop(self):
        self.end_other_sessions()
        self.administer(f"drop database {self.name}")


class SQLite:
    product, long_text, begin, for_update = "sqlite", "text", "begin immediate", ""
    list_tables = "select name from sqlite_master where type = 'table'"

    def __init__(self, servers, directory, name):
        self.path = directory / f"{name}.db"
        self.url = f"sqlite3://{self.path}"

    def connect(self):
        return Session(
            sqlite3.connect(self.path, timeout=120, isolation_level=None, check_same_thread=False),
            "pragma journal_mode = wal",
            "pragma synchronous = off",
            "pragma foreign_keys = on",
        )

    def prepare(self, session, query):
        return query  # the module keeps its statements

    def lock_table(self, session, table):
        session(self.begin)

    def drop(self):
        """Its file goes with the directory of the seed."""


PRODUCTS = {each.product: each for each in (PostgreSQL, MariaDB, SQLite)}
