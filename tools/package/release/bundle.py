#!/usr/bin/python3
"""Makes an installation independent of its host: adds launchers, libraries and data, with their licences and an SPDX document.

    bundle.py PREFIX LAUNCHER SYSROOT PROCESSOR VERSION

SYSROOT has the Debian packages of that processor, and dpkg's database of them. SOURCE_DATE_EPOCH is the time of the document.
"""
import hashlib, json, os, re, shutil, subprocess, sys, time
from pathlib import Path
from urllib.parse import quote

HERE = Path(__file__).resolve().parent
VENDOR = HERE.parents[2] / "actors/gateway/console/web/vendor"
# Headers and static libraries, which the programs do not name.
COMPILED_IN = ["libboost1.81-dev", "libcereal-dev", "libcli11-dev", "liblua5.4-dev"]
# The host's ODBC drivers and NSS modules can need these parts of the C library, and all parts must have the same version.
LOADED_BY_OTHERS = [
    "libanl.so.1",
    "libdl.so.2",
    "libnsl.so.1",
    "libnss_compat.so.2",
    "libpthread.so.0",
    "libresolv.so.2",
    "librt.so.1",
    "libutil.so.1",
]
NPM_LICENSES = {"MIT": "MIT", "Apache 2.0": "Apache-2.0"}

prefix, launcher, sysroot = map(Path, sys.argv[1:4])
processor, version = sys.argv[4:]
home, documents = prefix / "lib/tallymesh", prefix / "share/doc/tallymesh"
multiarch = f"lib/{processor}-linux-gnu"
# By path below / or /usr, which are the same directories on some machines.
owners = {
    line.removeprefix("/usr"): listing.stem
    for listing in (sysroot / "var/lib/dpkg/info").glob("*.list")
    for line in listing.read_text(errors="replace").splitlines()
}
used_packages = set(COMPILED_IN)
# The installation has them if the compiler is not Debian's.
compiler_runtime = sorted(home.glob("lib*.so.*"))


def output(*command):
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout


def take(source, target):
    """Copies a file of a Debian package."""
    owner = owners.get(f"/{source.resolve().relative_to(sysroot.resolve())}".removeprefix("/usr"))
    if owner is None:
        sys.exit(f"{source} belongs to no Debian package; remove it")
    used_packages.add(owner)
    target.parent.mkdir(parents=True, exist_ok=True)
    shutil.copyfile(source, target)


def find_library(name):
    for folder in sysroot / "usr" / multiarch, sysroot / multiarch:
        if (folder / name).exists():
            return folder / name
    sys.exit(f"there is no {name} in {sysroot}; add its package to tools/packages")


def add_launchers():
    for folder in "programs", "loader":
        (home / folder).mkdir()
    for program in sorted(home.glob("tally*")):
        program.rename(home / "programs" / program.name).chmod(0o644)  # by itself it would use the libraries of the host
        shutil.copy(launcher, program)
        (home / "loader" / program.name).symlink_to("../ld.so")


def add_data():
    gconv = find_library("gconv")
    for module in gconv.glob("*.so"):
        take(module, home / "lib/gconv" / module.name)
    # One file, because a job cannot list a directory.
    lists = [gconv / "gconv-modules", *sorted(gconv.glob("gconv-modules.d/*.conf"))]
    (home / "lib/gconv/gconv-modules").write_bytes(b"".join(each.read_bytes() for each in lists))
    for plugin in find_library("libmariadb3/plugin").glob("*.so"):
        take(plugin, home / "lib/mariadb" / plugin.name)
    take(sysroot / "usr/lib/locale/C.utf8/LC_CTYPE", home / "lib/locale/C.utf8/LC_CTYPE")
    zones = sysroot / "usr/share/zoneinfo"
    for zone in zones.glob("**/*"):
        name = zone.relative_to(zones)
        if name.parts[0][0].isupper() and zone.is_file():
            take(zone, home / "lib/zoneinfo" / name)


def add_libraries():
    def needed(files):
        return set(re.findall(r"\(NEEDED\).*\[(.*)\]", output("readelf", "--dynamic", *files)))

    loader = {"x86_64": "ld-linux-x86-64.so.2", "aarch64": "ld-linux-aarch64.so.1"}[processor]
    files = [*home.glob("programs/*"), *home.glob("**/*.so"), *(file.rename(home / "lib" / file.name) for file in compiler_runtime)]
    known = {loader, *(file.name for file in files)}
    missing = needed(files).union(LOADED_BY_OTHERS) - known
    while missing:
        for name in missing:
            take(find_library(name), home / "lib" / name)
        known |= missing
        missing = needed([home / "lib" / name for name in missing]) - known
    take(find_library(loader), home / "ld.so")
    (home / "ld.so").chmod(0o755)


def spdx_package(name, package_version, license_expression, purl, **more):
    return {
        "SPDXID": f"SPDXRef-{name}",
        "name": name,
        "versionInfo": package_version,
        "downloadLocation": "NOASSERTION",
        "filesAnalyzed": False,
        "licenseDeclared": license_expression,
        **more,
        "externalRefs": [{"referenceCategory": "PACKAGE-MANAGER", "referenceType": "purl", "referenceLocator": purl}],
    }


def debian_packages():
    """One for each source package. Copies its copyright file."""
    licenses = dict(line.split(maxsplit=1) for line in (HERE / "licenses").read_text().splitlines() if line[0] != "#")
    sources = {}
    for line in output(
        "dpkg-query",
        f"--admindir={sysroot}/var/lib/dpkg",
        "--show",
        "--showformat=${source:Package} ${source:Version} ${Package}\n",
        *sorted(used_packages),
    ).splitlines():
        source, source_version, package = line.split()
        sources.setdefault((source, source_version), []).append(package)
    for (source, source_version), packages in sorted(sources.items()):
        if source not in licenses:
            sys.exit(f"the licence of {source} is unknown; add it to {HERE / 'licenses'}")
        shutil.copyfile(sysroot / "usr/share/doc" / packages[0] / "copyright", documents / "licenses" / source)
        yield spdx_package(
            source,
            source_version,
            licenses[source],
            f"pkg:deb/debian/{source}@{quote(source_version)}?arch=source",
            supplier="Organization: Debian",
            sourceInfo="from the Debian packages " + ", ".join(packages),
        )


def compiler_packages():
    if compiler_runtime:
        gcc_version = output("c++", "-dumpfullversion").strip()
        shutil.copyfile("/usr/share/doc/libstdc++6/copyright", documents / "licenses/gcc")  # all releases have these terms
        yield spdx_package("gcc", gcc_version, "GPL-3.0-or-later WITH GCC-exception-3.1", f"pkg:generic/gcc@{gcc_version}")


def npm_packages():
    rows = re.findall(r"^\| `.*?` \| (\S+) (\S+) \|.*\| \[(.*)\]\(LICENSE", (VENDOR / "README.md").read_text(), re.M)
    if {name for name, _, _ in rows} != {file.suffix[1:] for file in VENDOR.glob("LICENSE.*")}:
        sys.exit(f"{VENDOR}/README.md must have a row for each licence file")
    for name, npm_version, license_name in sorted(set(rows)):
        yield spdx_package(name, npm_version, NPM_LICENSES[license_name], f"pkg:npm/{name}@{npm_version}")
    yield spdx_package("china-division", "2.7.0", "WTFPL", "pkg:npm/china-division@2.7.0")  # the records in configs/demo


def add_licenses():
    # Debian's copyright files refer to these texts.
    shutil.copytree("/usr/share/common-licenses", documents / "licenses/common-licenses")
    shutil.copyfile(HERE / "NOTICE", documents / "licenses/NOTICE")
    used_packages.add("ca-certificates")  # of the image
    dependencies = [*debian_packages(), *compiler_packages(), *npm_packages()]
    name = f"tallymesh-{version}-{processor}"
    content = hashlib.sha256(json.dumps(dependencies).encode() + (home / "programs/tallyd").read_bytes()).hexdigest()
    relations = [("DOCUMENT", "DESCRIBES", "tallymesh")] + [("tallymesh", "DEPENDS_ON", each["name"]) for each in dependencies]
    (documents / "tallymesh.spdx.json").write_text(
        json.dumps(
            {
                "spdxVersion": "SPDX-2.3",
                "dataLicense": "CC0-1.0",
                "SPDXID": "SPDXRef-DOCUMENT",
                "name": name,
                "documentNamespace": f"https://spdx.org/spdxdocs/{name}-{content[:32]}",
                "creationInfo": {
                    "creators": [f"Tool: tallymesh-release-{version}"],
                    "created": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(int(os.environ["SOURCE_DATE_EPOCH"]))),
                },
                "packages": [spdx_package("tallymesh", version, "Apache-2.0", f"pkg:generic/tallymesh@{version}"), *dependencies],
                "hasExtractedLicensingInfos": [
                    {
                        "licenseId": "LicenseRef-public-domain",
                        "name": "Public domain",
                        "extractedText": "The authors have put this work into the public domain.",
                    }
                ],
                "relationships": [
                    {"spdxElementId": f"SPDXRef-{subject}", "relationshipType": kind, "relatedSpdxElement": f"SPDXRef-{other}"}
                    for subject, kind, other in relations
                ],
            },
            indent=1,
        )
        + "\n"
    )


add_launchers()
add_data()
add_libraries()
add_licenses()
