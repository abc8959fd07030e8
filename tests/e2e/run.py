"""Runs the end-to-end cases: each in a process group of its own, against a fresh broker, several at a time.

Called by `cargo xtask test`, which prepares everything that the environment variables name:
E2E_SERVER, E2E_KAFKA_JARS, E2E_GO_CASES, E2E_NODE_MODULES, E2E_TOXIPROXY, and for cases with `@needs` E2E_CONSOLE_TOOLS, E2E_HELM, E2E_PACKAGES,
E2E_DEBEZIUM, E2E_FAKETIME, E2E_ICEBERG, E2E_OLD_KAFKA, E2E_POSTGRESQL and E2E_REGISTRIES.
"""

import argparse
import concurrent.futures
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
import traceback
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent))

from harness import frozen, imports, registry, released, report
from harness.context import BROKERS, Context
from harness.report import FAILED, PASSED, SKIPPED

# The exit code of a case that cannot run on this machine.
EXIT_SKIPPED = 75
# Lines of a failed case that are repeated in the summary: CI keeps only the end of the output.
REPEATED_LINES = 40
# In the directory of a case: the CPU seconds of its process and of the processes that it has waited for.
CPU_FILE = "cpu-seconds"
# In the directory of a skipped case: the commit of the released program that it needs.
MISSING_FILE = "missing-program"
# Most cases wait longer than they compute. The range of ports suffices for six clusters.
JOBS = min((len(os.sched_getaffinity(0)) if sys.platform == "linux" else os.cpu_count()) + 1, 6)


def main():
    arguments = parse()
    if arguments.child:
        return run_child(registry.load_one(arguments.child), arguments)
    known = registry.load()
    if findings := imports.helpers_from_cases(known):
        print("\n".join(findings), file=sys.stderr)
        return 1
    named = [case for case in known.values() if is_named(case, arguments)]
    if arguments.breadth:
        cases = [case for case in named if case.breadth]
    elif arguments.all or arguments.list or (arguments.only and not arguments.gate):
        cases = named
    else:
        cases = [case for case in named if not case.breadth]
    if arguments.list:
        print("\n".join(case.name + " (breadth)" * case.breadth for case in cases))
        return 0
    if arguments.needs:
        print("\n".join(sorted({tool for case in cases for tool in case.needs})))
        return 0
    return Run(arguments, cases).all(left_out=sum(case.breadth for case in named) - sum(case.breadth for case in cases))


def parse():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--against", choices=BROKERS, default="chronik")
    parser.add_argument("--only", action="append", default=[], metavar="PART", help="cases whose name contains this, also those marked @breadth")
    kinds = parser.add_mutually_exclusive_group()
    kinds.add_argument("--all", action="store_true", help="also the cases marked @breadth; builds missing released programs")
    kinds.add_argument("--breadth", action="store_true", help="only the cases marked @breadth; builds missing released programs")
    kinds.add_argument("--gate", action="store_true", help="no case marked @breadth, even if --only names it")
    parser.add_argument("--list", action="store_true", help="print the names of the cases and their marks")
    parser.add_argument("--needs", action="store_true", help="print the tools that the selected cases declare")
    parser.add_argument("--jobs", type=int, default=JOBS)
    parser.add_argument("--keep", metavar="DIR", help="where logs and data of failed cases are kept")
    parser.add_argument("--times", type=Path, metavar="FILE", help="write the wall and CPU seconds of each case")
    parser.add_argument("--summary", type=Path, metavar="FILE", help="write the summary here instead of printing it")
    parser.add_argument("--show", action="store_true", help="also what cases print that pass")
    parser.add_argument("--child", help=argparse.SUPPRESS)
    parser.add_argument("--directory", help=argparse.SUPPRESS)
    parser.add_argument("--port", type=int, help=argparse.SUPPRESS)
    return parser.parse_args()


def is_named(case, arguments):
    if arguments.against == "kafka" and case.only_chronik:
        return False
    return not arguments.only or any(part in case.name for part in arguments.only)


def run_child(case, arguments):
    """One case, in its own process, which ends here: 0 when it passed."""
    context = Context(arguments.against, arguments.directory, case.settings, arguments.port, case.nodes)
    code = 0
    try:
        # Under nohup the nodes would inherit an ignored SIGHUP, and never reload.
        signal.signal(signal.SIGHUP, signal.SIG_DFL)
        case.run(context)
    except registry.Skipped as skipped:
        print(skipped)
        if isinstance(skipped, released.ProgramMissing):
            (context.directory / MISSING_FILE).write_text(skipped.commit)
        code = EXIT_SKIPPED
    except BaseException:
        traceback.print_exc()
        code = 1
    context.close()
    (context.directory / CPU_FILE).write_text(str(sum(os.times()[:4])))
    sys.stdout.flush()
    sys.stderr.flush()
    # Not `sys.exit`: the background threads of a client may not keep a case that is over.
    os._exit(code)


class Run:
    def __init__(self, arguments, cases):
        self.arguments = arguments
        self.cases = cases
        self.root = Path(tempfile.mkdtemp(prefix="chronik-e2e-"))
        self.keep = Path(arguments.keep) if arguments.keep else None
        self.shared = {}
        self.lock = threading.Lock()

    def all(self, left_out):
        """Runs the cases and returns the exit code. `left_out` is the number of cases that only `--all` runs."""
        try:
            with concurrent.futures.ThreadPoolExecutor(self.arguments.jobs) as pool:
                results = list(pool.map(self.one, self.cases))
                if self.arguments.all or self.arguments.breadth:
                    results = self.with_built_programs(pool, results)
        finally:
            for broker in self.shared.values():
                broker.kill()
            shutil.rmtree(self.root, ignore_errors=True)
        for result in results:
            if result.verdict == FAILED:
                print(f"the last lines of {result.case.name}:\n{indent(without_client_log(result.output), REPEATED_LINES)}")
        if self.arguments.times:
            self.arguments.times.write_text(report.times(results))
        summary = report.summary(results, self.arguments.against, left_out)
        if self.arguments.summary:
            self.arguments.summary.write_text(summary)
        else:
            print(summary, end="")
        return 0 if results and all(result.verdict != FAILED for result in results) else 1

    def with_built_programs(self, pool, results):
        """Builds each released program that cases have missed, while no case runs, and repeats those cases."""
        while commit := next((result.missing for result in results if result.missing), None):
            waiting = [result.case for result in results if result.missing == commit]
            results = [result for result in results if result.missing != commit]
            self.say(f"building the released program of commit {commit}, which takes minutes")
            try:
                released.build(commit)
            except released.BuildFailed as failure:
                results += [report.Result(case, FAILED, str(failure), 0.0, 0.0) for case in waiting]
            else:
                results += pool.map(self.one, waiting)
        return results

    def one(self, case):
        directory = self.root / case.name.replace("::", "-")
        directory.mkdir()
        started = time.monotonic()
        verdict, output = self.in_child(case, directory)
        # A case that has timed out leaves no such file.
        cpu_s = float((directory / CPU_FILE).read_text()) if (directory / CPU_FILE).exists() else 0.0
        missing = (directory / MISSING_FILE).read_text() if (directory / MISSING_FILE).exists() else ""
        result = report.Result(case, verdict, output, time.monotonic() - started, cpu_s, missing)
        if verdict == PASSED:
            output = without_client_log(output) if self.arguments.show else ""
        shown = f"\n{indent(output)}" if output else ""
        self.say(f"{case.name} ... {verdict} ({result.wall_s:.1f} s, {cpu_s:.1f} s CPU){shown}")
        if verdict == FAILED:
            self.keep_evidence(case, directory, output)
        shutil.rmtree(directory, ignore_errors=True)
        return result

    def in_child(self, case, directory):
        command = [sys.executable, __file__, "--against", self.arguments.against, "--child", case.name]
        command += ["--directory", str(directory)]
        if self.arguments.against == "kafka" and not case.fresh:
            command += ["--port", str(self.shared_broker(case.settings).port)]
        # A case that lacks its `@needs` fails in every run, not only when it runs alone.
        undeclared = {variable for tool, variable in registry.TOOLS.items() if tool not in case.needs}
        environment = {name: value for name, value in os.environ.items() if name not in undeclared}
        # Nodes note their mount points there, and no case is to see those of another.
        environment["XDG_STATE_HOME"] = str(directory / "state")
        child = subprocess.Popen(command, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, stdin=subprocess.DEVNULL, start_new_session=True)
        try:
            output, _ = child.communicate(timeout=case.timeout_s)
            verdict = {0: PASSED, EXIT_SKIPPED: SKIPPED}.get(child.returncode, FAILED)
        except subprocess.TimeoutExpired as expired:
            verdict, output = FAILED, (expired.output or b"") + f"\nstill running after {case.timeout_s} s".encode()
        # Before its processes are ended: one that waits for a disk that hangs cannot be.
        frozen.let_go_below(directory)
        end_group(child)
        return verdict, output.decode(errors="replace")

    def shared_broker(self, settings):
        """A JVM takes seconds to start: Kafka is started once for all cases that want the same settings."""
        key = tuple(sorted(settings.items()))
        with self.lock:
            if key not in self.shared:
                directory = self.root / f"shared-{len(self.shared)}"
                self.shared[key] = BROKERS["kafka"](directory, settings).start()
            return self.shared[key]

    def keep_evidence(self, case, directory, output):
        if self.keep is None:
            return
        target = self.keep / directory.name
        shutil.rmtree(target, ignore_errors=True)
        target.mkdir(parents=True)
        (target / "output.txt").write_text(output)
        for log in directory.rglob("*"):
            if log.is_file() and log.suffix in (".log", ".txt", ".toml", ".properties", ".jsonl") and "data" not in log.parts:
                shutil.copy(log, target / "-".join(log.relative_to(directory).parts))
        self.say(f"    kept in {target}")

    def say(self, text):
        with self.lock:
            print(text, flush=True)


def end_group(child):
    """Ends whatever the case has left behind: its process group is its own."""
    try:
        os.killpg(child.pid, signal.SIGKILL)
    except ProcessLookupError, PermissionError:
        # macOS refuses a signal to a group that has only zombies.
        pass
    child.wait()


def without_client_log(output):
    """Removes the log of librdkafka, which has a line for every lost connection."""
    return "\n".join(line for line in output.splitlines() if not line.startswith("%"))


def indent(text, lines=80):
    return "\n".join("    " + line for line in text.splitlines()[-lines:])


if __name__ == "__main__":
    sys.exit(main())
