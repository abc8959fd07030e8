"""The commands of docs/operate/schemas.md, run by a shell as the page has them."""

import os
import re
import shutil
import subprocess
from pathlib import Path

from harness.commands import DONE, FAILED, REFUSED
from harness.context import equal
from harness.registry import case

PAGE = Path(__file__).resolve().parents[3] / "docs/operate/schemas.md"


@case(fresh=True, only_chronik=True, settings={"num.partitions": "1"})
def a_newcomer_gets_from_a_record_to_a_refusal_and_a_search(cx):
    node, directory = cx.broker, cx.directory / "empty"
    directory.mkdir()
    environment = {
        **os.environ,
        "PATH": f"{Path(os.environ['E2E_SERVER']).parent}:{os.environ['PATH']}",
        "CHRONIK_BIND": node.bootstrap,
        "CHRONIK_NODE__ADDRESSES__HTTP": f"127.0.0.1:{node.http_port}",
        "no_proxy": "*",
    }
    steps = re.findall(r"```sh\n(.*?)```\n(?:\n```text\n(.*?)```)?", PAGE.read_text(), re.DOTALL)
    for (script, shown), code in zip(steps, [DONE, DONE, REFUSED, DONE, DONE, DONE, FAILED], strict=True):
        if script.startswith("curl") and not shutil.which("curl"):
            continue
        command = ["bash", "-ec", script.replace("localhost:6092", f"localhost:{node.http_port}")]
        done = subprocess.run(command, cwd=directory, env=environment, capture_output=True, text=True, timeout=60, check=False)
        assert done.returncode == code, done
        if code != DONE:
            assert shown and shown.strip() in done.stderr, done
        elif shown:
            equal(done.stdout.rstrip("\n"), shown.rstrip("\n"), script)
