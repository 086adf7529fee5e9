"""Applies the same random operations to Nacos and nacre, and reports unlisted differences.

Exits with 0 if there is none and the planted faults are found, with 1 otherwise, and with 2 if it
could not check.
"""

import argparse
import asyncio
import gc
import json
import shutil
import signal
import sys
import time
import traceback
from collections import Counter
from collections.abc import Iterable, Iterator

import aiohttp
from compare import Difference, compare
from faults import FAULTS
from known import KNOWN, explain
from operations import Step, sequence
from servers import ROOT, Server, running
from session import OverloadError, Session

# Nacos delays a push by 500 ms, and until then some of its reads are outdated.
SETTLE_SECONDS = 0.8
# The sequences in which a planted fault must be found, and how many of them run at a time.
FAULT_SEQUENCES_MAX, FAULT_BATCH = 100, 10
# A shorter sequence is also sought without these fields.
OPTIONAL = set(
    "weight enabled healthy desc appName config_tags configTags tag casMd5 selector src_user "
    "types healthyOnly enabledOnly".split()
)


def simpler(steps: list[Step]) -> Iterator[list[Step]]:
    """Shorter sequences first, then the same one without an optional field."""
    for size in (8, 4, 2, 1):
        for start in range(0, len(steps) - size, size):
            yield steps[:start] + steps[start + size :]
    for index, step in enumerate(steps):
        for name in sorted(step.fields.keys() & OPTIONAL):
            fields = {k: v for k, v in step.fields.items() if k != name}
            yield [*steps[:index], step._replace(fields=fields), *steps[index + 1 :]]


def steps_of(difference: Difference) -> list[Step]:
    """The sequence that leads to a difference."""
    last = difference.writes[-1:]
    is_included = any(difference.step in (write, *write.checks) for write in last)
    return [*difference.writes, *([] if is_included else [difference.step])]


def changes_state(differences: list[Difference]) -> bool:
    return any(cause and cause.changes_state for cause in map(explain, differences))


class Test:
    def __init__(
        self,
        options: argparse.Namespace,
        servers: tuple[Server, Server],
        web: aiohttp.ClientSession,
        nacre_session: type[Session] = Session,
    ) -> None:
        self.options, self.servers, self.web = options, servers, web
        self.nacre_session = nacre_session
        self.slots = asyncio.Semaphore(options.jobs)
        self.counts: Counter[str] = Counter()
        self.known: Counter[str] = Counter()

    async def run(self, steps: list[Step]) -> list[Difference]:
        """Returns the unlisted differences. Stops once the states of the servers differ."""
        for _ in range(2):
            try:
                return await self.attempt(steps)
            except OverloadError as error:
                print(f"restarting a sequence: {error}", flush=True)
        return await self.attempt(steps)

    async def attempt(self, steps: list[Step]) -> list[Difference]:
        nacos = Session(self.servers[0], self.web)
        nacre = self.nacre_session(self.servers[1], self.web)
        writes: tuple[Step, ...] = ()
        found: list[Difference] = []

        async def apply(step: Step) -> list[Difference]:
            a, b = await asyncio.gather(nacos.apply(step), nacre.apply(step))
            return compare(step, a, b, writes)

        async def read_once(reads: Iterable[Step]) -> list[Difference]:
            seen: list[Difference] = []
            for step in reads:
                seen += await apply(step)
                if changes_state(seen):
                    break
            return seen

        async def read(reads: Iterable[Step]) -> list[Difference]:
            """Both servers are eventually consistent, so a difference must last to count."""
            started, pause = time.monotonic(), SETTLE_SECONDS
            with nacre.on_one_node():
                while True:
                    seen = await read_once(reads)
                    if all(map(explain, seen)) or time.monotonic() - started > self.options.patience:
                        return seen
                    await asyncio.sleep(pause := pause * 1.5)

        async with self.slots, nacos, nacre:
            for step in steps:
                self.counts["writes" if step.checks else "reads"] += 1
                if step.checks:
                    writes += (step,)
                    seen = await apply(step)
                    if not changes_state(seen):
                        await asyncio.sleep(SETTLE_SECONDS)
                        seen += await read(step.checks)
                else:
                    seen = await read([step])

                causes = [explain(difference) for difference in seen]
                found += [each for each, cause in zip(seen, causes, strict=True) if not cause]
                self.known.update({cause.reason for cause in causes if cause})
                if changes_state(seen) or (step.checks and not all(causes)):
                    self.counts["sequences that ended early"] += 1
                    break
        return found

    async def run_seeds(self, seeds: range) -> dict[int, list[Difference]]:
        runs = (self.run(sequence(seed, self.options.writes)) for seed in seeds)
        return dict(zip(seeds, await asyncio.gather(*runs), strict=True))

    async def shrink(self, difference: Difference) -> Difference:
        candidates = simpler(steps_of(difference))
        for _ in range(self.options.shrink):
            found = await self.run(next(candidates, []))
            if same := [each for each in found if each.name() == difference.name()]:
                difference, candidates = same[0], simpler(steps_of(same[0]))
        return difference


async def report_new(test: Test, results: dict[int, list[Difference]]) -> int:
    """Prints the shortest sequence for each operation and path that differs, and counts them."""
    groups: dict[str, dict[int, Difference]] = {}
    for seed, differences in results.items():
        for difference in differences:
            groups.setdefault(difference.name(), {}).setdefault(seed, difference)

    for name, hits in sorted(groups.items()):
        seed = min(hits, key=lambda seed: len(hits[seed].writes))
        shortest = await test.shrink(hits[seed])
        print(f"\nNEW {name} (in {len(hits)} sequences, such as seed {seed})")
        rows = [(f"{s.user}: {s.via} {s.target}", s.fields) for s in steps_of(shortest)]
        for title, value in [*rows, ("Nacos:", shortest.nacos), ("nacre:", shortest.nacre)]:
            print(f"  {title} {json.dumps(value, ensure_ascii=False)[:2000]}", flush=True)
    return len(groups)


async def finds_fault(test: Test, parity: int, symptom: str) -> bool:
    for first in range(2 + parity, 2 * FAULT_SEQUENCES_MAX, 2 * FAULT_BATCH):
        results = await test.run_seeds(range(first, first + 2 * FAULT_BATCH, 2))
        if any(each.path.endswith(symptom) for found in results.values() for each in found):
            return True
    return False


async def check(options: argparse.Namespace, servers: tuple[Server, Server]) -> bool:
    # Both servers close idle connections, and a request on such a one would fail.
    connector = aiohttp.TCPConnector(keepalive_timeout=2)
    async with aiohttp.ClientSession(connector=connector) as web:
        test = Test(options, servers, web)
        results = await test.run_seeds(range(options.seed, options.seed + options.sequences))
        print(f"{len(results)} sequences: {dict(test.counts)}")
        for known in KNOWN:
            print(f"{test.known[known.reason]:6} known: {known.reason}")

        new = await report_new(test, results)
        print(f"\n{new} new differences", flush=True)

        missed = 0
        for fault in FAULTS if options.faults else []:
            faulty = Test(options, servers, web, fault)
            is_found = await finds_fault(faulty, fault.parity, fault.symptom)
            print(f"planted fault {'found' if is_found else 'MISSED'}: {fault.__doc__}", flush=True)
            missed += not is_found
    return not new and not missed


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="tests/differential/run", description=__doc__)
    parser.add_argument("--seed", type=int, default=0, help="of the first sequence")
    parser.add_argument("--sequences", type=int, default=200)
    parser.add_argument("--writes", type=int, default=15, help="per sequence")
    parser.add_argument("--jobs", type=int, default=20, help="sequences at a time")
    parser.add_argument("--patience", type=float, default=10, help="seconds until reads must agree")
    parser.add_argument("--shrink", type=int, default=0, help="attempts to shorten a new finding")
    parser.add_argument("--no-faults", dest="faults", action="store_false", help="plant none")
    return parser.parse_args()


def main() -> int:
    options = parse_arguments()
    # Unwinds the stack, which stops the servers.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    # Makes the collection after each disconnect cheap.
    gc.freeze()

    directory = ROOT / "target/failures/differential"
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir(parents=True)
    try:
        with running(directory) as servers:
            status = 0 if asyncio.run(check(options, servers)) else 1
    except Exception:
        traceback.print_exc()
        status = 2

    if status == 0:
        shutil.rmtree(directory)
    else:
        print(f"The servers' logs are in {directory}")
    return status


if __name__ == "__main__":
    sys.exit(main())
