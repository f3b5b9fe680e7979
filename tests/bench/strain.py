"""The parts `rush` and `flaky` of scripts/dev/visitors: their trials, tables and targets."""

import math
import statistics
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

import record
from internet import Internet
from sites import SERVERS
from traffic import EventLoop, LimitedWebsite, Mail, Phase, Records, Response, Traffic
from website import Setup

NO_FAILOVER = Setup("No failover", failover=None)
PICORED = Setup("picored", hand_over="nginx")
# With so many trials, checks over TLS would take most of the CPU time.
PICORED_HTTP = Setup("picored", tls_check=False)
REFUSE = Setup("`refuse`", refuse=True)
GDNSD = Setup("gdnsd", failover="gdnsd")

FULL_SECONDS, QUICK_SECONDS = 900, 240
# The number of trials. picored needs several, because each removal rests on a few failed checks. Without failover,
# the same visitors give the same result. One thread plays all visitors of a rush, and falls behind with more trials.
RUSH_TRIALS = {NO_FAILOVER: 1, PICORED: 3, REFUSE: 3, GDNSD: 1}
FLAKY_TRIALS = {NO_FAILOVER: 1, PICORED_HTTP: 15, GDNSD: 3}
FLAKY_LOAD = 0.1
# A shorter removal does not reach all caches.
OUT_SECONDS_MIN = PICORED.ttl
# In percent. Without failover, the worst scenario should lose 13.
CONTROL_LOSS_MAX = 16

# The targets: percentage points above no failover, two medians, and the relative error of `picored uptime`.
EXTRA_LOSS_MAX = 0.5
REMOVAL_SECONDS_MAX, MAIL_SECONDS_MAX = 120, 900
ACCURACY = 0.25


class Result(NamedTuple):
    text: str
    problems: list[str]
    # These fail the run too, but are recorded with its figures.
    misses: Sequence[str] = ()


class Scenario(NamedTuple):
    title: str
    phases: list[Phase]
    # The share of its requests that one server fails.
    failure_share: float = 0


class Outcome(NamedTuple):
    """What happened in one trial. Times count from its first visitor, and are infinite for "never"."""

    responses: list[Response]
    dns_changes: int
    mails: int
    removed_after: float
    mailed_after: float
    # The seconds lost according to each server's `picored uptime`.
    reported: list[float]


Columns = dict[Setup, list[Outcome]]
# The rows of a table: each label, and what writes its cells.
Figures = dict[str, Callable[[list[Outcome]], str]]


class Bench:
    """Runs many trials side by side. A quick run has too few checks to judge `uptime` or a rare failure."""

    def __init__(self, internet: Internet, seed: str, is_quick: bool) -> None:
        self.internet, self.seed, self.is_quick = internet, seed, is_quick
        self.seconds = QUICK_SECONDS if is_quick else FULL_SECONDS
        self.events = EventLoop()

    def rush(self) -> Result:
        scenarios = [
            Scenario("130 %, then 75 %", [Phase(120, 1.3), Phase(self.seconds - 120, 0.75)]),
            Scenario("Steady 115 %", [Phase(self.seconds, 1.15)]),
        ]
        # One thread cannot play the visitors of both scenarios at once.
        results = {}
        for scenario in scenarios:
            results.update(self._play_all("rush", [scenario], RUSH_TRIALS))

        # A quick run may lose as many requests as a full one, because the first minutes cost the most.
        allowed = EXTRA_LOSS_MAX * FULL_SECONDS / self.seconds
        problems = []
        for title, columns in results.items():
            for setup in (PICORED, REFUSE):
                extra = failed_percent(columns[setup]) - failed_percent(columns[NO_FAILOVER])
                if extra > allowed:
                    problems.append(
                        f"{title}: {setup.title} loses {extra:.1f} points more than no failover; "
                        f"the target is {allowed:g}"
                    )
        return self._report("Load", results, {}, problems)

    def flaky(self) -> Result:
        phases = [Phase(self.seconds, FLAKY_LOAD)]
        often, rarely = Scenario("30 %", phases, 0.3), Scenario("10 %", phases, 0.1)
        counts = {setup: math.ceil(count / 3) if self.is_quick else count for setup, count in FLAKY_TRIALS.items()}
        results = self._play_all("flaky", [often, rarely], counts)

        problems = []
        removed = statistics.median(trial.removed_after for trial in results[often.title][PICORED_HTTP])
        if removed > REMOVAL_SECONDS_MAX:
            problems.append(f"{often.title}: out after {self._time(removed)} s; the target is {REMOVAL_SECONDS_MAX}")
        mailed = statistics.median(trial.mailed_after for trial in results[rarely.title][PICORED_HTTP])
        if mailed > MAIL_SECONDS_MAX and not self.is_quick:
            problems.append(f"{rarely.title}: mailed after {self._time(mailed)} s; the target is {MAIL_SECONDS_MAX}")

        figures: Figures = {"Out of DNS after, s": self._removal_times, "Named in a mail after, s": self._mail_times}
        return self._report("One server fails", results, figures, problems)

    def _play_all(self, part: str, scenarios: list[Scenario], counts: dict[Setup, int]) -> dict[str, Columns]:
        """Returns the outcomes by the title of their scenario."""
        trials = [
            (scenario, setup, turn)
            for scenario in scenarios
            for setup, count in counts.items()
            for turn in range(count)
        ]
        with ThreadPoolExecutor(len(trials)) as pool:
            futures = [pool.submit(self._play, part, *trial) for trial in trials]

        results: dict[str, Columns] = {scenario.title: {setup: [] for setup in counts} for scenario in scenarios}
        for (scenario, setup, _), future in zip(trials, futures, strict=True):
            results[scenario.title][setup].append(future.result())
        return results

    def _play(self, part: str, scenario: Scenario, setup: Setup, turn: int) -> Outcome:
        label, victim = f"{part} {scenario.title} {turn}", SERVERS[turn % len(SERVERS)]
        site = LimitedWebsite(self.internet, label, setup, self.events, f"{self.seed} {label}")
        with site:
            site.settle()

            began, traffic = time.time(), Traffic(site, self.seed)
            site.applications[victim].failure_share = scenario.failure_share
            traffic.run(scenario.phases)
            site.applications[victim].failure_share = 0

            mails = site.mails(began)
            for mail in mails:
                site.log(f"MAIL after {mail.second:.0f} s: {mail.subject}")
            site.log(f"CLIENTS lost {lost_seconds(traffic.responses):.1f} s")
            site.log_why(victim)

            # The manual promises that three servers agree within a minute.
            time.sleep(60)
            site.check_running()
            return Outcome(
                responses=traffic.responses,
                dns_changes=len(traffic.records) - 1,
                mails=len(mails),
                removed_after=first_removal(traffic.records, site.wire.address(victim)),
                mailed_after=first_mention(mails, f"n{victim}"),
                reported=[site.lost_seconds(i) for i in SERVERS if setup.failover == "picored"],
            )

    def _report(self, head: str, results: dict[str, Columns], more: Figures, problems: list[str]) -> Result:
        """Makes the table, and judges what both parts have in common."""
        figures: Figures = {
            "**Failed requests, %**": lambda trials: f"{failed_percent(trials):.1f}",
            "In the last third, %": lambda trials: f"{failed_percent(trials, self.seconds * 2 / 3):.1f}",
            **more,
            "DNS changes": lambda trials: mean([trial.dns_changes for trial in trials]),
            "Mails": lambda trials: mean([trial.mails for trial in trials if trial.reported]),
            "Clients lost, s": lambda trials: mean([lost_seconds(trial.responses) for trial in trials]),
            "`picored uptime` says, s": lambda trials: mean([lost for trial in trials for lost in trial.reported]),
            "Trials": lambda trials: str(len(trials)),
        }
        rows = []
        with_picored: list[Outcome] = []
        for title, columns in results.items():
            rows += [[title, name, *map(figure, columns.values())] for name, figure in figures.items()]
            with_picored += [trial for trials in columns.values() for trial in trials if trial.reported]
            if not 0 < failed_percent(columns[NO_FAILOVER]) < CONTROL_LOSS_MAX:
                problems.append(f"{title}: the loss without failover does not fit the fault, so the bench is broken")

        real = sum(lost_seconds(trial.responses) for trial in with_picored)
        by_server = [sum(trial.reported[i - 1] for trial in with_picored) for i in SERVERS]
        reported = max(by_server, key=lambda lost: abs(lost - real))
        error = reported / real - 1
        uptime = (
            f"In all trials with picored, the clients lost {real:.0f} s, and `picored uptime` says {reported:.0f} s "
            f"({100 * error:+.1f} %)."
        )
        if abs(error) > ACCURACY and not self.is_quick:
            problems.append(f"{uptime} The target is {100 * ACCURACY:.0f} %.")

        heads = [head, "Figure", *(setup.title for setup in next(iter(results.values())))]
        return Result(f"{record.table(heads, rows)}\n\n{uptime}", problems)

    def _removal_times(self, trials: list[Outcome]) -> str:
        return self._median_and_worst([trial.removed_after for trial in trials])

    def _mail_times(self, trials: list[Outcome]) -> str:
        return self._median_and_worst([trial.mailed_after for trial in trials if trial.reported])

    def _median_and_worst(self, times: list[float]) -> str:
        if not times:
            return "-"
        median, worst = self._time(statistics.median(times)), self._time(max(times))
        return median if median == worst else f"{median} ({worst})"

    def _time(self, seconds: float) -> str:
        return f"> {self.seconds}" if seconds > self.seconds else f"{seconds:.0f}"


def failed_percent(trials: list[Outcome], since: float = 0) -> float:
    responses = [response for trial in trials for response in trial.responses if response.second >= since]
    return 100 * sum(response.has_failed for response in responses) / len(responses)


def lost_seconds(responses: list[Response]) -> float:
    """For how long the site has failed the average visitor."""
    return sum(response.weight for response in responses if response.has_failed)


def first_removal(history: list[Records], address: str) -> float:
    """When the address first left DNS for `OUT_SECONDS_MIN`, or for the rest of the trial."""
    removed = math.inf
    for records in history:
        if address not in records.addresses:
            removed = min(removed, records.second)
        elif records.second - removed >= OUT_SECONDS_MIN:
            break
        else:
            removed = math.inf
    return removed


def first_mention(mails: list[Mail], server: str) -> float:
    return min((mail.second for mail in mails if server in mail.subject), default=math.inf)


def mean(values: list[float]) -> str:
    return f"{statistics.fmean(values):.1f}" if values else "-"
