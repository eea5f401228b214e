"""The person who reads `status`, and takes one of the commands that it prints, at random."""
import re
import shlex
from collections import Counter

from history import Violation
from judge import differing_rows

DECISIONS = ("retry", "discard", "verify", "promote")
MAX_TRIES = 4  # of one advice at one site; after these it counts as useless


def advice_in(screen):
    """The commands that can end a difference, each as a tuple of the words after `tally sync`."""
    commands = [tuple(shlex.split(line)) for line in re.findall(r"^\s+tally sync (.*?)\s+# ", screen, re.M)]
    commands += [tuple(shlex.split(line)) for line in re.findall(r"`tally sync (promote [^`]*)`", screen)]
    return [words for words in commands if words[0] in DECISIONS and "--accept" not in words]


class Administrator:
    def __init__(self, scenario):
        self.scenario, self.history = scenario, scenario.history
        self.tries = Counter()

    def settle(self, may_decide):
        """Promises 2 and 3: returns when the copies are equal, and `status` exits with 0 at all sites."""

        def advance():
            if may_decide and self.decide():
                return "decided"
            return "settled" if not self.difference() and not self.complaining_sites() else None

        while outcome := self.scenario.wait_until(advance):
            if outcome == "settled":
                return
        difference, complaining = self.difference(), ", ".join(self.complaining_sites())
        if not complaining:
            raise Violation(Violation.STATUS, f'`status` exits with 0 everywhere, but {difference or "it did not until now"}')
        if not difference:
            raise Violation(Violation.STATUS, f"the copies are equal, but `status` keeps failing at {complaining}")
        raise Violation(
            Violation.EQUAL,
            f"{difference}, and "
            + (
                f"no advice of `status` at {complaining} ends that"
                if may_decide
                else f"`status` fails at {complaining}, although nothing needs a person"
            ),
        )

    def complaining_sites(self):
        return [site.name for site in self.scenario.sites if site.status().returncode != 0]

    def difference(self):
        def images(site):
            return site.reader.images() | (self.scenario.erasures.images(site) if self.scenario.erasures else {})

        source, *targets = self.scenario.sites
        expected = images(source)
        for site in targets:
            found = images(site)
            if rows := differing_rows(expected, found):
                row = min(rows)
                return (
                    f"{len(rows)} rows differ between {source.name} and {site.name}, such as {row[0]} {row[1]}: "
                    f"{expected.get(row)!r:.80} and {found.get(row)!r:.80}"
                )
        return None

    def decide(self):
        """Takes one decision, if any site offers one that has not proved useless."""
        sites = self.scenario.sites
        for site in self.scenario.choices.sample(sites, len(sites)):
            status = site.status()
            if status.returncode != 0 and self._follow(site, status.stdout):
                self._await_effect(site, status.stdout)
                return True
        return False

    def _follow(self, site, screen):
        entries = re.findall(r"^(?:entry|transaction) (\d+)", screen, re.M)
        has_erased_row = ": erased:" in screen
        # An erased row gets a new number each time that it is refused again, so its key stands for it.
        subject = next(iter(re.findall(r"^ +id +- +(\d+)", screen, re.M) if has_erased_row else entries), None)
        if subject is None and "differed in the last comparison" in screen:  # the earlier comparisons were advised for other reasons
            subject = "difference"

        def tries(words):
            return self.tries[site.name, words, subject]

        offers = [words for words in advice_in(screen) if tries(words) < MAX_TRIES and (entries or "NUMBER" not in words)]
        if "if that is done, run `tally sync verify`" in screen and self.scenario.have_faults_ended:  # so the application has erased
            offers += [words for words in [("verify", site.file)] if tries(words) < MAX_TRIES]
        if has_erased_row and self.scenario.erasures.source_has_marks():  # `status` warns that this would bring the row back
            if self.scenario.have_faults_ended:  # the source has lost track of the row, and asks to delete it there
                self.scenario.erasures.erase_all_in_application()
                return True
            offers = [words for words in offers if "--overwrite" not in words]
        if not offers or self.tries.total() > 100 * MAX_TRIES:
            return False
        fewest = min(map(tries, offers))
        words = self.scenario.choices.choice([words for words in offers if tries(words) == fewest])
        self.tries[site.name, words, subject] += 1
        words = [self.scenario.choices.choice(entries) if word == "NUMBER" else word for word in words]
        self._tell_history(site, words)
        if has_erased_row and (words[0] == "discard" or "--overwrite" in words):
            self.scenario.erasures.has_decided = True
        result = self._run(site, words)
        self.scenario.note(f'tally sync {" ".join(words)}: exit {result.returncode}, {result.stdout.strip().splitlines()[-1:]}')
        if result.returncode == 64:
            raise Violation(Violation.EQUAL, f"`status` advises a command line that is invalid: {result.stdout}")
        if "an erasure is open" in result.stdout:  # the process looks at its orders only every few seconds
            self.scenario.wait_until(lambda: "erased rows whose" not in site.status().stdout, 10)
        if words == ["verify", site.file]:  # it lists the differences, and has advice of its own
            self._follow(site, result.stdout)
        else:  # a comparison that has found nothing may now find something
            self._forget_tries(lambda tried: tried == ("verify", site.file))
        if words[0] == "discard":  # it can have taken back a repair whose deletes had paused
            self._forget_tries(lambda tried: site.file in tried and "--repair-from" in tried)
        return True

    def _run(self, site, words):
        """Runs the command again for as long as it asks for that."""
        result = None

        def is_final():
            nonlocal result
            result = site.sync(*words, *["--yes"] * ("--yes" not in words), must_succeed=False)
            return "finish it, and try again" not in result.stdout

        if not self.scenario.wait_until(is_final):
            raise Violation(Violation.BOUNDED, f"an erasure that needs no person does not end at {site.name}: {result.stdout}")
        return result

    def _forget_tries(self, is_meant):
        for advice in [advice for advice in self.tries if is_meant(advice[1])]:
            del self.tries[advice]

    def _tell_history(self, site, words):
        """Says which exceptions to promise 1 the person is about to ask for."""
        scenario, history = self.scenario, self.history
        overwrites = "--keep-local" in words or "--overwrite" in words
        # After a discard, a site can keep values of transactions that the chain never gets. Forcing such a row is a repair.
        repairs = "--repair-from" in words or words[0] == "promote" or overwrites and site.name in history.discarding_sites
        own = site.reader.images() if repairs else None
        repaired = [row for other in scenario.sites if repairs for row in differing_rows(own, other.reader.images())]
        if scenario.erasures and (words[0] == "discard" or "chain" in words):
            scenario.erasures.note_decision()
        with scenario.lock:
            history.excuse(repaired)
            if overwrites:
                history.note_overwrite(site.name)
            if words[0] != "discard":
                return
            if "chain" in words or scenario.plan.keeps_rows and site is scenario.source:
                history.excuse(scenario.objectionable_rows)
            else:
                history.note_discard(site.name)

    def _await_effect(self, site, screen):
        """A decision can rightly have no effect, such as a retry that fails again. So this wait is short, and may run out."""

        def without_times(text):
            return re.sub(r"height [\d,]+|[\d.]+ ?(ms|s|min)\b", "", text)

        self.scenario.wait_until(lambda: without_times(site.status().stdout) != without_times(screen), 1)
