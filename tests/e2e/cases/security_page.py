"""The first commands of docs/operate/security.md, run by a shell as the page has them."""

import os
import re
import subprocess
from pathlib import Path

from harness.broker import free_port, in_use
from harness.commands import CONFIGURATION, DENIED
from harness.context import equal, eventually
from harness.registry import case

PAGE = Path(__file__).resolve().parents[3] / "docs/operate/security.md"


@case(fresh=True, only_chronik=True)
def a_newcomer_gets_tls_a_user_and_an_acl(cx):
    setup, allowed, refused = (block.splitlines() for block in re.findall(r"```sh\n(.*?)```", PAGE.read_text(), re.DOTALL))
    port, directory = free_port(), cx.directory / "empty"
    directory.mkdir()
    environment = {
        **os.environ,
        "PATH": f"{Path(os.environ['E2E_SERVER']).parent}:{os.environ['PATH']}",
        "CHRONIK_BIND": f"127.0.0.1:{port}",
        "CHRONIK_NODE__ADDRESSES__HTTP": f"127.0.0.1:{free_port()}",
    }

    def run(script, code=0):
        options = {"cwd": directory, "env": environment, "capture_output": True, "text": True, "timeout": 60}
        done = subprocess.run(["bash", "-ec", script], input="a typed password\n", check=False, **options)
        assert done.returncode == code, done
        return done

    run("\n".join(setup[:-1]))
    log = cx.directory / "node.log"
    with log.open("w") as output:
        node = subprocess.Popen(["bash", "-c", f"exec {setup[-1]}"], cwd=directory, env=environment, stdout=output, stderr=output)
    try:
        eventually(lambda: in_use(port), log.read_text)
        equal([run(line).stdout for line in allowed][-1], "hello\n")
        assert "warn" not in log.read_text().lower(), log.read_text()
        assert "payments" in run(refused[0], DENIED).stderr
        assert "TLS" in run(refused[1], CONFIGURATION).stderr
    finally:
        node.kill()
