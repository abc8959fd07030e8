"""The results of a run: its summary, and the seconds of each case."""

from dataclasses import dataclass

from harness.registry import Case

PASSED, FAILED, SKIPPED = "ok", "FAILED", "skipped"
SLOWEST = 10


@dataclass
class Result:
    case: Case
    verdict: str
    output: str
    wall_s: float
    cpu_s: float
    # The commit of the released program for lack of which the case was skipped.
    missing: str = ""


def summary(results, against, left_out):
    """Returns the slowest, the skipped and the failed cases. The last line counts the cases."""
    wall_s, cpu_s = sum(result.wall_s for result in results), sum(result.cpu_s for result in results)
    lines = [f"the slowest cases against {against} (all {len(results)} together: {wall_s:.0f} s, {cpu_s:.0f} s CPU):"]
    lines += [f"{result.wall_s:7.1f} s {result.cpu_s:6.1f} s CPU  {result.case.name}" for result in slowest_first(results)[:SLOWEST]]
    passed, failed, skipped = ([result for result in results if result.verdict == verdict] for verdict in (PASSED, FAILED, SKIPPED))
    lines += [f"skipped: {result.case.name}: {reason(result)}" for result in skipped]
    lines += [f"failed: {result.case.name}" for result in failed]
    counts = f"{len(passed)} passed, {len(failed)} failed"
    counts += f", {len(skipped)} skipped" if skipped else ""
    counts += f", {left_out} left to `cargo xtask test --all`" if left_out else ""
    return "\n".join([*lines, counts, ""])


def times(results):
    """Returns a table of all cases, with tabs between its columns."""
    lines = ["wall_s\tcpu_s\tverdict\tpart\tcase"]
    for result in slowest_first(results):
        part = "breadth" if result.case.breadth else "gate"
        lines.append(f"{result.wall_s:.1f}\t{result.cpu_s:.1f}\t{result.verdict}\t{part}\t{result.case.name}")
    return "\n".join([*lines, ""])


def slowest_first(results):
    return sorted(results, key=lambda result: -result.wall_s)


def reason(result):
    """Returns the first line of the message of a skipped case. Lines of librdkafka's log begin with a percent sign."""
    return next((line for line in result.output.splitlines() if not line.startswith("%")), "")
