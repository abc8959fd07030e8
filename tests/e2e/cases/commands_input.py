"""Input that the commands could misread, and `--timeout` when a broker hangs."""

import contextlib
import os
import socket
import subprocess
import threading
import time

from harness.commands import CONFIGURATION, FAILED, UNREACHABLE, USAGE, document, run
from harness.context import equal, eventually
from harness.registry import breadth, case


@case()
def client_properties_name_the_cluster_in_any_spelling_or_are_refused(cx):
    topic, file = cx.topic(), cx.directory / "kcat.conf"
    file.write_text(f"metadata.broker.list={cx.bootstrap}\n")
    assert topic in run(cx, "topic", "list", "--client-config", file, bootstrap=False).out
    file.write_text(f"KAFKA_BOOTSTRAP_SERVERS={cx.bootstrap}\n")
    assert "kcat.conf:1" in run(cx, "topic", "list", "--client-config", file, bootstrap=False, code=CONFIGURATION).error
    assert "read_uncommitted" in run(cx, "consume", topic, "-e", "-X", "isolation.level=uncommitted", code=CONFIGURATION).error


@breadth
@case(only_chronik=True)
def the_timeout_limits_the_whole_status(cx):
    """Each answer arrives within the timeout, and all of them together do not."""

    def relay(source, sink, delay_s):
        with contextlib.suppress(OSError), source:
            while data := source.recv(1 << 20):
                time.sleep(delay_s)
                sink.sendall(data)

    def accept():
        with contextlib.suppress(OSError):
            while True:
                client, broker = listener.accept()[0], socket.create_connection(("127.0.0.1", cx.broker.port))
                for ends in (client, broker, 0), (broker, client, 0.45):
                    threading.Thread(target=relay, args=ends, daemon=True).start()

    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=accept, daemon=True).start()
        slow = f"127.0.0.1:{listener.getsockname()[1]}"
        run(cx, "cluster", "status", "--timeout", "2s", bootstrap=slow, code=UNREACHABLE)
    run(cx, "cluster", "status", "--timeout", "1h")


@case()
def a_reset_takes_a_position_as_it_is_meant_or_says_why_not(cx):
    topic, group, file = cx.topic(), cx.name("group"), cx.directory / "offsets.txt"
    run(cx, "produce", topic, stdin="a\nb\nc\n")
    reset = "group", "reset", group, "--topic", topic
    tomorrow = time.strftime("@%Y%m%d", time.gmtime(time.time() + 86_400))
    equal(document(cx, *reset, "--to", tomorrow)["offsets"][0]["after"], 3)
    equal(document(cx, *reset, "--to", "@1969-12-31T23:59:59.999Z")["offsets"][0]["after"], 0)
    assert "--to @1700000000000" in run(cx, *reset, "--to", 1_700_000_000_000, code=USAGE).error
    file.write_text(run(cx, "group", "describe", group).out)
    assert "does not hold offset 9" in run(cx, *reset, "--to", 9).error
    equal(document(cx, *reset, "--from-file", file)["offsets"][0]["after"], 0)


@case()
def a_slip_writes_no_tombstone_header_or_acl(cx):
    topic = cx.topic()
    assert "`value` is missing" in run(cx, "produce", topic, "--json", stdin='{"key":"k"}\n', code=FAILED).error
    assert "NAME=VALUE" in run(cx, "produce", topic, "-v", "v", "-H", "trace:17", code=USAGE).error
    equal(run(cx, "consume", topic, "-e").out, "")
    run(cx, "produce", topic, "-K", ":", stdin="k:v\n\n")
    equal(run(cx, "consume", topic, "-e").out, "v\n")
    assert "repeat --topic" in run(cx, "acl", "add", "--user", "u", "--deny", "--producer", "--topic", "a,b", code=USAGE).error


@case(fresh=True)
def the_timeout_ends_a_request_that_is_never_answered(cx):
    topic = cx.topic()

    def start(*arguments):
        limits = "--timeout", "5s", "-X", "request.timeout.ms=3600000", "-b", cx.bootstrap
        pipes = dict.fromkeys(["stdin", "stdout", "stderr"], subprocess.PIPE)
        return cx.own(subprocess.Popen([os.environ["E2E_SERVER"], *arguments, *limits], text=True, **pipes))

    producer, consumer = start("produce", topic), start("consume", topic)
    print("first", file=producer.stdin, flush=True)
    equal(consumer.stdout.readline(), "first\n")
    cx.broker.pause()
    try:
        print("second", file=producer.stdin, flush=True)
        eventually(lambda: None not in (producer.poll(), consumer.poll()), "both commands give up", timeout_s=60)
    finally:
        cx.broker.resume()
    equal(consumer.returncode, UNREACHABLE, consumer.stderr.read())
    assert "took no records for 5 s" in producer.stderr.read()
