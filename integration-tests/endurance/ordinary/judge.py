"""Judges each event as its users do: by the time that they have waited, and by the truth of what they were told."""

import contextlib
import shutil
import time
from collections.abc import Iterator
from typing import Any

import cluster

from . import expectations, newcomers, verdicts
from .budgets import SESSION_S
from .expectations import Warnings
from .logbook import Logbook, Period, list_unexplained
from .site import Site, log
from .steady import SteadyClients

# The time in which the last transactions become visible, and the warnings of an event come and pass.
SETTLE_S = 20
# After a broker has gone, the others have leases of half a second for this time. A busy host is enough to make one of their renewals late.
SHORT_LEASES_S = 5


class Judge:
    def __init__(self, site: Site, steady: SteadyClients) -> None:
        self.site, self.plan, self.steady = site, site.plan, steady
        self.logbook = Logbook({server.name: server.log for server in site.servers.values()})
        self.complaints: list[str] = []
        self.waits: list[str] = []

        self.all_day = expectations.expect_all_day(self.plan)
        disk = shutil.disk_usage(site.folder)
        # The doctor warns below a tenth, and other tests may fill the host's disk meanwhile.
        self.lasting = self.all_day.must | self.all_day.may | Warnings(findings={"disk"}).only_if(disk.free < disk.total / 5)
        self.periods = [Period("all day", self.lasting.lines, 0)]
        # These belong to the current event.
        self.expected = self.all_day
        self.found: set[str] = set()

    def complain(self, text: str) -> None:
        self.complaints.append(f"{self.periods[-1].name}: {text}")

    @contextlib.contextmanager
    def watch(self, event: str) -> Iterator[None]:
        """Judges an event that ends with a healthy cluster."""
        log(f"event {event}")
        self.expected = expectations.expect(event, self.plan)
        self.found = set()
        period = Period(event, (self.expected.must | self.expected.may).lines, time.monotonic())
        self.periods.append(period)
        self.site.away = period.away

        yield
        self.steady.await_service()
        # The producer went on during that wait. Those records have met this event too, so they must not count against the next one.
        self.steady.await_service()
        self.check_budget(event)
        if self.site.is_ours:
            self.await_warnings()
            self.await_calm(min(period.away, default=1))
            required = self.all_day.must if event == "morning" else self.expected.must
            if missing := required.findings - self.found:
                self.complain(f"the doctor does not find {sorted(missing)}")
        period.ended = time.monotonic()

    def check_budget(self, event: str) -> None:
        budget = self.expected.budget
        writes_s = self.steady.writes.take_longest(self.logbook.overloads)
        groups_s = self.steady.groups.take_longest(self.logbook.overloads)
        waits = f"writes wait {writes_s:.1f} s of {budget.writes} s, and the group {groups_s:.1f} s of {budget.groups} s"
        self.waits.append(f"  {event}: {waits}")
        if writes_s > budget.writes or groups_s > budget.groups:
            self.complain(waits)

    def await_warnings(self) -> None:
        """Waits for the lines that the current event must cause."""

        def find_missing() -> str | None:
            period, lines = self.periods[-1], self.logbook.read()
            missing = [pattern for pattern in self.expected.must.lines if not any(period.matches(pattern, line) for line in lines)]
            return f"no server warns {missing}" if missing and self.site.is_ours else None

        try:
            cluster.wait_for(find_missing, SETTLE_S)
        except cluster.Unhealthy as problem:
            self.complain(str(problem))

    def ask_doctor(self, machine: int) -> list[dict[str, Any]]:
        """Returns the findings. One that the event does not explain fails the plan at first sight."""
        began = time.monotonic()
        findings = self.site.ask_doctor(machine)
        has_stalled = any(ended + SESSION_S > began for _, ended in self.logbook.stalls)
        allowed = self.lasting | self.expected.must | self.expected.may | expectations.SILENCE.only_if(has_stalled)
        for finding in findings:
            self.found.add(finding["id"])
            if finding["id"] not in allowed.findings:
                self.complain(f"the doctor finds {finding['id']}: {finding['sentence']}")
        return findings

    def await_findings(self, machine: int) -> None:
        """Waits for the findings that the current event must cause. `watch` complains if they do not come."""
        with contextlib.suppress(cluster.Unhealthy):
            cluster.wait_for(lambda: self.expected.must.findings - {one["id"] for one in self.ask_doctor(machine)}, SETTLE_S)

    def await_calm(self, machine: int) -> None:
        """Waits until the findings of the event have passed."""
        passing = (self.expected.must | self.expected.may).findings - self.lasting.findings

        # This finding stays until the owner moves the file away, as the doctor advises.
        for holder, copy in self.site.list_dropped_znodes():
            if not any(copy.name in finding["sentence"] for finding in self.ask_doctor(holder)):
                self.complain(f"the doctor does not find {copy}")
            copy.rename(self.site.machines.card_of(holder) / copy.name)

        def find_remaining() -> str | None:
            return next((f"the doctor still finds: {one['sentence']}" for one in self.ask_doctor(machine) if one["id"] in passing), None)

        cluster.wait_for(find_remaining, SETTLE_S)

    def check_verdicts(self, machine: int) -> None:
        """Compares what the doctor and the status page of a machine say about an outage with what new clients can do."""
        if not self.site.is_ours:
            return

        cluster.wait_for(lambda: None if self.site.ask_page(machine)["findings"] else "the status page shows no outage", SETTLE_S)
        causes = {finding["cause"]["sentence"] for finding in self.ask_doctor(machine) if finding["cause"]}
        page = self.site.ask_page(machine)
        said = {"the doctor": " ".join(causes), "the status page": page["verdict"]}

        promises = verdicts.list_promises(" ".join(said.values()), self.plan.min_isr)
        abilities = newcomers.find_abilities(self.site.format_running_brokers(), promises)
        log(f"verdicts: {said}; clients: {sorted(abilities)}")
        for source, verdict in said.items():
            # Full disks alone are no outage of a server.
            if self.site.away and not verdicts.EFFECT.search(verdict):
                self.complain(f'{source} says "{verdict}", and nothing about clients')
            if untruth := verdicts.find_untruth(verdict, self.plan.min_isr, abilities):
                self.complain(f'{source} says "{verdict}", but {untruth}')

    def summarize(self) -> str:
        overloaded_s = sum(ended - began for began, ended in self.logbook.overloads)
        return "\n".join([*self.waits, f"  the host was overloaded for {overloaded_s:.0f} s, which no budget counts"])

    def list_complaints(self) -> list[str]:
        if not self.site.is_ours:
            return self.complaints

        # A host that stands still pauses all machines.
        everyone = set(self.plan.machines)
        stalls = [Period("stall", expectations.SILENCE.lines, began, ended + SESSION_S, everyone) for began, ended in self.logbook.stalls]
        leases = [Period(one.name, expectations.LEASE_ENDED.lines, one.began, one.ended + SHORT_LEASES_S) for one in self.periods if one.away]
        return self.complaints + list_unexplained(self.logbook.read(), stalls + leases + self.periods)
