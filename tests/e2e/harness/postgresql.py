"""A PostgreSQL server for one case, with logical replication. Needs `@needs("postgresql")`."""

import os
import shutil
import signal
import subprocess
import tempfile
from pathlib import Path

from harness.broker import free_port
from harness.context import eventually
from harness.registry import Skipped

USER = DATABASE = "postgres"


class PostgreSql:
    def __init__(self, cx):
        if "E2E_POSTGRESQL" not in os.environ:
            raise Skipped("PostgreSQL: install micromamba, or set E2E_POSTGRESQL to a directory with its programs")
        self.programs, self.port, self.process = Path(os.environ["E2E_POSTGRESQL"]).resolve(), free_port(), None
        # PostgreSQL refuses to run as root, and another user cannot enter the directory of the case.
        self.directory, user = tempfile.mkdtemp(prefix="chronik-postgresql-"), "nobody" if os.geteuid() == 0 else None
        cx.end_with_case(self)
        if user:
            shutil.chown(self.directory, user)
            if self.programs.is_dir() and subprocess.run(["test", "-x", self.programs], user=user, check=False).returncode:
                raise Skipped(f"PostgreSQL runs as `{user}`, which cannot enter {self.programs}: set E2E_POSTGRESQL to a directory that it can")
        settings = [f"--port={self.port}", "--listen_addresses=127.0.0.1", "--unix_socket_directories=", "--wal_level=logical", "--fsync=off"]
        with open(cx.directory / "postgresql.log", "wb") as log:
            options = {"user": user, "cwd": self.directory, "stdout": log, "stderr": log}
            subprocess.run([self.programs / "initdb", "-U", USER, "-A", "trust", "-E", "UTF8", "--no-locale", "--no-sync", "data"], check=True, **options)
            self.process = subprocess.Popen([self.programs / "postgres", "-D", "data", "--timezone=UTC", *settings], **options)
        eventually(lambda: self._psql("SELECT 1").returncode == 0, "PostgreSQL accepts connections", 120)

    def sql(self, text):
        """Returns the output of the statements."""
        done = self._psql(text)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def kill(self):
        if self.process:
            # Unlike SIGKILL, this also ends its other processes.
            self.process.send_signal(signal.SIGQUIT)
            self.process.wait()
        shutil.rmtree(self.directory, ignore_errors=True)

    def _psql(self, text):
        address = f"hostaddr=127.0.0.1 port={self.port} user={USER} dbname={DATABASE} client_encoding=UTF8"
        return subprocess.run(
            [self.programs / "psql", "-XAtq", "-v", "ON_ERROR_STOP=1", address], input=text, capture_output=True, encoding="utf-8", check=False
        )
