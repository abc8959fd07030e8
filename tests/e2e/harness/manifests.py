"""What Kubernetes makes of the chart's manifests: pods with their files and variables, and the records of its DNS."""

import os
import subprocess

from harness.containers import ROOT, Container, Image, documents

CHART = ROOT / "packaging/helm/chronik"


def helm(*arguments):
    """Runs helm; its exit code and everything that it prints."""
    command = [os.environ["E2E_HELM"], *map(str, arguments)]
    done = subprocess.run(command, check=False, capture_output=True, text=True, timeout=60)
    return done.returncode, done.stdout + done.stderr


class Refused(Exception):
    """The chart does not render with these values."""


class Release:
    """The chart, rendered for one release. `upgrades` is the `Kubernetes` in which the release is installed."""

    def __init__(self, name, namespace, *values, domain="cluster.local", upgrades=None, secrets=None):
        """`secrets` has the files of each Secret in the namespace."""
        self.namespace, self.domain, self.secrets = namespace, domain, secrets
        settings = [word for value in values for word in ("--set", value)]
        if upgrades:
            settings += ["--is-upgrade", "--dry-run=server", "--disable-openapi-validation"]
            settings += ["--kube-apiserver", upgrades.address]
        code, output = helm("template", name, CHART, "--namespace", namespace, *settings)
        if code != 0:
            raise Refused(output)
        self.objects = documents(output)
        (self.set,) = self.of_kind("StatefulSet")

    def of_kind(self, kind):
        return [document for document in self.objects if document["kind"] == kind]

    def named(self, kind, name):
        (found,) = [document for document in self.of_kind(kind) if document["metadata"]["name"] == name]
        return found

    def pods(self):
        """Names of the pods, in order."""
        return [f"{self.set['metadata']['name']}-{ordinal}" for ordinal in range(self.set["spec"]["replicas"])]

    def container(self, pod):
        """What the kubelet starts for one of them."""
        spec = self.set["spec"]["template"]["spec"]
        (container,) = spec["containers"]
        (claim,) = self.set["spec"]["volumeClaimTemplates"]
        (data,) = [mount for mount in container["volumeMounts"] if mount["name"] == claim["metadata"]["name"]]
        return Container(
            command=command_of(container),
            environment={variable["name"]: value_of(variable, pod) for variable in container["env"]},
            volume=data["mountPath"],
            files=self._files(spec),
            read_only=container["securityContext"]["readOnlyRootFilesystem"],
        )

    def _files(self, spec):
        """Returns the files that ConfigMaps and Secrets give to the container of a pod."""
        files, volumes = {}, {volume["name"]: volume for volume in spec.get("volumes", [])}
        for mount in spec["containers"][0].get("volumeMounts", []):
            volume, data = volumes.get(mount["name"], {}), {}
            if "configMap" in volume:
                data |= self.named("ConfigMap", volume["configMap"]["name"])["data"]
            for source in volume.get("projected", {}).get("sources", []):
                secret = self.secrets[source["secret"]["name"]]
                data |= {item["path"]: secret[item["key"]] for item in source["secret"]["items"]}
            files |= {f"{mount['mountPath']}/{name}": text for name, text in data.items()}
        return files

    def jobs(self, hook):
        """Returns the containers of the Jobs that helm runs at this hook."""
        image, containers = Image(), []
        for job in self.of_kind("Job"):
            if job["metadata"]["annotations"]["helm.sh/hook"] == hook:
                spec = job["spec"]["template"]["spec"]
                command, files = command_of(*spec["containers"]), self._files(spec)
                containers.append(Container(command, image.environment, image.volume, files, read_only=True))
        return containers

    def scheduled_job(self):
        """Returns the container of the CronJob, which has one volume."""
        (job,) = self.of_kind("CronJob")
        spec = job["spec"]["jobTemplate"]["spec"]["template"]["spec"]
        (container,) = spec["containers"]
        (volume,) = [mount["mountPath"] for mount in container["volumeMounts"] if not mount.get("readOnly")]
        environment = {**Image().environment, **{variable["name"]: variable["value"] for variable in container["env"]}}
        return Container(command_of(container), environment, volume, self._files(spec), read_only=True)

    def port(self, name):
        """The number of a port of the container."""
        (container,) = self.set["spec"]["template"]["spec"]["containers"]
        return {port["name"]: port["containerPort"] for port in container["ports"]}[name]

    def probe(self, kind):
        """Port and path that the kubelet asks."""
        (container,) = self.set["spec"]["template"]["spec"]["containers"]
        request = container[f"{kind}Probe"]["httpGet"]
        return self.port(request["port"]), request["path"]

    def domain_of_pods(self):
        """The name in DNS of the service that gives pods their names."""
        return f"{self.set['spec']['serviceName']}.{self.namespace}.svc.{self.domain}"

    def host(self, pod):
        return f"{pod}.{self.domain_of_pods()}"

    def dns(self, addresses):
        """Address and service records of a headless service whose pods have these addresses."""
        spec, name = self.named("Service", self.set["spec"]["serviceName"])["spec"], self.domain_of_pods()
        labels = self.set["spec"]["template"]["metadata"]["labels"]
        assert spec["clusterIP"] == "None" and spec["selector"].items() <= labels.items(), spec
        assert spec["publishNotReadyAddresses"], "nodes that are not ready yet have no names"
        hosts = {self.host(pod): address for pod, address in addresses.items()}
        services = {f"_{port['name']}._tcp.{name}": [(host, self.port(port["targetPort"])) for host in hosts] for port in spec["ports"]}
        return {name: next(iter(addresses.values())), **hosts}, services


def command_of(container):
    """Kubernetes reduces $$ to $."""
    return [word.replace("$$", "$") for word in container["command"]]


def value_of(variable, pod):
    if "value" in variable:
        return variable["value"]
    fields = {"metadata.name": pod, "metadata.labels['topology.kubernetes.io/zone']": f"zone-of-{pod}"}
    return fields[variable["valueFrom"]["fieldRef"]["fieldPath"]]
