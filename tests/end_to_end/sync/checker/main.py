"""Tries to break the promises of `tally sync`, from outside. Start it with the script `run`; README.md explains it."""
import argparse
import random
import shutil
import signal
import sys
import textwrap
import time
import traceback
from dataclasses import dataclass
from pathlib import Path

from history import Violation
from scenario import Scenario
from troubles import TROUBLES

PRODUCTS = ["postgresql", "mariadb", "sqlite"]
SOURCES = PRODUCTS + ["log", "kafka"]
TARGETS = PRODUCTS + [f"{product}-mirror" for product in PRODUCTS]
ERASERS = ["sync", "application"]
EXPORTS = ["files", "topics"]


@dataclass
class Plan:
    seed: int
    source: str
    targets: list
    writers: int  # the second one is the first target
    troubles: list
    eraser: str = ""  # who erases in the source's database
    exports: tuple = ()  # further copies of the customers

    @property
    def source_product(self):
        return {"log": "postgresql", "kafka": "sqlite"}.get(self.source, self.source)

    @property
    def keeps_rows(self):
        """A discard cannot take a transaction back at such a source."""
        return self.source in ("log", "kafka")

    @property
    def erases(self):
        return any(trouble.erases for trouble in self.troubles)

    @property
    def application_erases(self):
        """A source that receives gets erasures like any partner."""
        return self.eraser == "application" and self.writers == 1

    def __str__(self):
        erasing = f' --eraser {self.eraser} --exports {",".join(self.exports) or "none"}' if self.erases else ""
        return (
            f'--seed {self.seed} --source {self.source} --targets {",".join(self.targets)} --writers {self.writers} '
            f'--troubles {",".join(trouble.name for trouble in self.troubles) or "none"}{erasing}'
        )


def choose_plan(seed, options):
    """Draws until the choices fit each other, and those of the command line."""
    draw = random.Random(seed)
    for _ in range(1000):
        plan = Plan(
            seed,
            draw.choice(options.source),
            options.targets or draw.choices(TARGETS, [2, 2, 2, 1, 1, 1], k=draw.choice([1, 2])),
            options.writers or draw.choice([1, 2, 2]),
            [],
        )
        if plan.writers == 2 and (plan.keeps_rows or plan.targets[0] not in PRODUCTS):
            continue
        possible = {
            name: trouble
            for name, trouble in TROUBLES.items()
            if trouble.applies(plan) and name not in options.without and (options.erasing or options.troubles or not trouble.erases)
        }
        names = options.troubles or draw.choices(list(possible), [trouble.weight for trouble in possible.values()], k=draw.randint(2, 4))
        if not set(names) <= {*possible, "none"}:
            continue
        plan.troubles = sorted((possible[name] for name in dict.fromkeys(names) if name != "none"), key=lambda each: each.stage)
        if plan.erases:
            plan.eraser = "application" if plan.source == "kafka" else options.eraser or draw.choice(ERASERS)
            plan.exports = tuple(kind for kind in EXPORTS if (kind in options.exports if options.exports else draw.random() < 0.15))
        if plan.erases or not options.erasing:
            return plan
    sys.exit("this source, these targets, writers and troubles do not fit each other")


def parse_options():
    def list_of(known):
        def parse(text):
            if unknown := set(text.split(",")) - set(known):
                raise argparse.ArgumentTypeError(f'{", ".join(unknown)} is not among {", ".join(known)}')
            return text.split(",")

        return parse

    parser = argparse.ArgumentParser(
        prog="run",
        usage="run BIN_DIRECTORY [OPTION...]",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
        epilog="troubles:\n" + "\n".join(f"  {name:24} {trouble.begin.__doc__}" for name, trouble in TROUBLES.items()),
    )
    parser.add_argument("servers", type=Path, help=argparse.SUPPRESS)
    parser.add_argument("programs", type=lambda text: Path(text).absolute(), help=argparse.SUPPRESS)
    parser.add_argument("--seed", type=int, default=1, help="the first one")
    parser.add_argument("--count", type=int, default=1, help="of seeds")
    parser.add_argument("--source", type=list_of(SOURCES), default=SOURCES, help=f'one of these: {",".join(SOURCES)}')
    parser.add_argument("--targets", type=list_of(TARGETS), help=f'exactly these, among {",".join(TARGETS)}')
    parser.add_argument("--writers", type=int, choices=[1, 2], help="the second one is the first target")
    parser.add_argument("--troubles", type=list_of([*TROUBLES, "none"]), help="exactly these, in this order")
    parser.add_argument("--without", type=list_of(TROUBLES), default=[], help="none of these troubles")
    parser.add_argument(
        "--erasing", action="store_true", help="each seed has a trouble that erases; otherwise none has, unless it is named"
    )
    parser.add_argument("--eraser", choices=ERASERS, help="who erases in the source's database; behind Kafka always the application")
    parser.add_argument("--exports", type=list_of([*EXPORTS, "none"]), help=f'further copies of what is erased, among {",".join(EXPORTS)}')
    parser.add_argument("--patience", type=float, default=90, help="seconds after which a wait counts as endless (default: 90)")
    parser.add_argument("--huge-rows", type=int, default=50_000, help="of huge_transaction (default: 50000)")
    parser.add_argument("--keep", type=Path, help="a directory that gets the files of failed seeds")
    parser.add_argument("--verbose", action="store_true", help="show the steps of all seeds")
    return parser.parse_args()


def report(scenario, failure):
    """Called while the processes still run."""
    options = scenario.options
    parts = [str(failure) if isinstance(failure, Violation) else "".join(traceback.format_exception(failure)), *scenario.journal]
    for site in scenario.sites:
        if site.reader:
            screen, log = site.status(), site.log.read_text().splitlines()
            parts += [
                f"--- status of {site.name} exits with {screen.returncode}:",
                *screen.stdout.splitlines()[:30],
                "--- its log:",
                *log[-6:],
            ]
    parts.append(f'repeat it: {Path(__file__).with_name("run")} {options.programs} {scenario.plan}')
    print(textwrap.indent("\n".join(line[:400] for line in "\n".join(parts).splitlines() if line), "    "))


def passes(plan, options):
    directory, began_s = options.servers / f"seed{plan.seed}", time.monotonic()
    directory.mkdir()
    scenario, has_passed = Scenario(plan, options, directory), False
    with scenario.cleanup:
        try:
            scenario.run()
            has_passed = True
            snapshots = sum(site.reader.snapshots for site in scenario.sites)
            print(
                f"ok     {time.monotonic() - began_s:5.1f} s  {plan}  "
                f"# {len(scenario.history.transactions)} transactions, {snapshots} snapshots",
                *scenario.journal * options.verbose,
                sep="\n",
            )
        except Exception as failure:
            print(f"FAILED {time.monotonic() - began_s:5.1f} s  {plan}")
            report(scenario, failure)
    if options.keep and not has_passed:
        shutil.copytree(directory, options.keep / directory.name, ignore=shutil.ignore_patterns("*.mdb", "*.sock*"), dirs_exist_ok=True)
    shutil.rmtree(directory)
    return has_passed


def main():
    options = parse_options()
    sys.stdout.reconfigure(line_buffering=True)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # so that the processes of a seed end too
    seeds = range(options.seed, options.seed + options.count)
    failed = [seed for seed in seeds if not passes(choose_plan(seed, options), options)]
    if failed:
        sys.exit(f'{len(failed)} of {len(seeds)} seeds have failed: {" ".join(map(str, failed))}')


if __name__ == "__main__":
    main()
