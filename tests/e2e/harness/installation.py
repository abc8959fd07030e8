"""An installed release of the chart. Takes the steps of `helm upgrade` and of the StatefulSet controller."""

import shutil

from harness.containers import Containers
from harness.context import equal, eventually
from harness.kubernetes import Kubernetes
from harness.machines import OWN_ADDRESS
from harness.manifests import Release
from harness.names import Names

NAME, NAMESPACE = "prod", "data"
PODS = [f"{NAME}-{ordinal}" for ordinal in range(4)]
JOB = "job"


class Installation:
    """`release` holds the applied manifests. Clients of the case connect to the first pod."""

    def __init__(self, cx, *values, secrets=None):
        release = Release(NAME, NAMESPACE, *values, secrets=secrets)
        machines = Containers(cx.directory, [*PODS, JOB], bootstrap=f"{PODS[0]}:{release.port('kafka')}")
        self.machines = cx.use(cx.use_cluster(machines))
        machines.know({release.host(pod): machines.addresses[pod] for pod in PODS})
        self.names = Names(OWN_ADDRESS)
        self.release = None
        self.apply(release)

    def render(self, *values):
        """Returns the manifests of an upgrade to these values."""
        claims = [f"data-{pod}" for pod in PODS if self._volume(pod).exists()]
        installed = Kubernetes(self.release.objects, NAMESPACE, claims)
        return Release(NAME, NAMESPACE, *values, upgrades=installed, secrets=self.release.secrets)

    def upgrade(self, *values):
        release = self.render(*values)
        self.run_hooks(release, "pre-upgrade")
        self.apply(release)
        self.run_hooks(release, "post-upgrade")

    def run_hooks(self, release, hook):
        for container in release.jobs(hook):
            self.run(container)

    def run(self, container):
        """Runs a container to its end, which must be a success."""
        self.machines.start(JOB, container)
        job = self.machines.running[JOB]
        eventually(lambda: not job.running(), "the Job ends", timeout_s=120)
        equal(job.process.returncode, 0, f"the exit code of the Job:\n{job.log_path.read_text()}")

    def apply(self, release):
        """Creates and deletes pods, and updates the files of the others. It replaces no pod."""
        before = self.release.pods() if self.release else []
        self.release, pods = release, release.pods()
        addresses, services = release.dns({pod: self.machines.addresses[pod] for pod in pods})
        # An answer that is being written may still need the address of a deleted pod.
        self.names.addresses |= addresses
        self.names.services = services
        for pod in before[len(pods) :]:
            self.machines.pull_the_plug(pod)
        for pod in pods:
            if pod in before:
                self.machines.write_files(pod, release.container(pod).files)
            else:
                self.start(pod, release.container(pod))

    def start(self, pod, container):
        self.machines.start(pod, container, f"{self.machines.addresses[pod]} {self.release.host(pod)} {pod}\n")

    def replace(self, pod):
        """Stops a pod, and starts it from the present template."""
        self.machines.running[pod].process.terminate()
        self.wait_until_stopped(pod)
        self.start(pod, self.release.container(pod))

    def wait_until_stopped(self, pod):
        machine = self.machines.running[pod]
        eventually(lambda: not machine.running(), f"{pod} stops", timeout_s=60)
        equal(machine.process.returncode, 0, f"the exit code of {pod}")

    def delete_volume(self, pod):
        shutil.rmtree(self._volume(pod))

    def _volume(self, pod):
        return self.machines.directory / pod / "volume"
