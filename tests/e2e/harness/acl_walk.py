"""Sends the steps of `acl_steps` without rights, with all rights but one, and with exactly their rights."""

from itertools import pairwise

from harness import acls
from harness.acl_steps import OPEN, Names, steps
from harness.acls import ALTER, ALTER_CONFIGS, DELETE, DESCRIBE, DESCRIBE_CONFIGS, READ, WRITE
from harness.context import equal, eventually
from harness.messages import covers, errors, leaves, values_of

IMPLIED_BY = {DESCRIBE: {READ, WRITE, DELETE, ALTER}, DESCRIBE_CONFIGS: {ALTER_CONFIGS}}
SETTINGS = {
    **acls.SETTINGS,
    **{f"{topic}.num.partitions": "1" for topic in ("offsets.topic", "transaction.state.log", "share.coordinator.state.topic")},
    # The members of the walk send no heartbeats.
    **{f"group.{kind}.{key}.timeout.ms": "600000" for kind in ("consumer", "share", "streams") for key in ("session", "max.session")},
}


class Walk:
    """Creates resources whose names begin with `secret`."""

    def __init__(self, admin, is_chronik):
        self.admin, self.is_chronik, self.names = admin, is_chronik, Names("secret")
        self.create_resources()
        absent = Names("absent")
        # An id can only be learnt from a node, so the answer to an unknown one gives nothing away.
        absent.topic_id = self.names.topic_id
        self.apis = admin.callers[0].versions
        pairs = [(step, twin) for step, twin in zip(steps(self.names), steps(absent)) if step.api in self.apis]
        self.twins = {step: twin for step, twin in pairs if is_chronik or "Tags" not in step.body}

    def create_resources(self):
        admin, names = self.admin, self.names
        names.topic_id = admin.create_topic(names.topic)
        admin.create_topic("secret-old")
        admin.do("Produce", acls.produce(names.topic, names.topic_id))
        admin.do("CreateAcls", {"Creations": [names.on_topic(READ).creation("User:secret-user")]})
        for step, following in pairwise(steps(names)):
            if step.api == "FindCoordinator":
                admin.do(step.api, step.body)
            elif step.api.endswith("GroupDescribe"):
                eventually(lambda pair=(following, step): self.has_assignment(*pair), f"{step.api} names the topic")
        admin.do("OffsetCommit", {"GroupId": names.group, "Topics": names.topics(CommittedOffset=1)}, 9)
        begun = admin.do("InitProducerId", {"TransactionalId": names.transactional_id, "TransactionTimeoutMs": 600_000})
        names.producer = {field: begun[field] for field in names.producer}

    def has_assignment(self, heartbeat, describe):
        self.admin.do(heartbeat.api, heartbeat.body)
        group = self.admin.do(describe.api, describe.body)
        return values_of(group, "TopicName") or values_of(group, "SourceTopics")

    def check_complete(self):
        """Fails if the node serves an API or a version that no step covers."""
        for api, served in self.apis.items():
            covered = {version for step in self.twins if step.api == api for version in self.versions(step)}
            assert api in OPEN or covered == set(served), f"{api} needs a step in acl_steps.py for versions {served}"

    def without_rights(self, users):
        """Each request is refused, changes nothing, and gets the same answer as for resources that do not exist."""
        before = self.state()
        for step, twin in self.twins.items():
            for user in step.senders(users):
                for version in self.versions(step) if step.rights else []:
                    response = self.refused(user, step, step.rights[0], version)
                    self.check_reveals_nothing(step, response)
                    other = user.ask(twin.api, twin.body, version)
                    equal(self.compared(other), self.compared(response), f"{step.api} v{version}")
        equal(self.state(), before, "after the refused requests")

    def with_rights(self, users):
        """Each right is necessary, whatever else is allowed on its resource, and together they suffice."""
        for number, step in enumerate(self.twins):
            senders = step.senders(users)
            user, versions = senders[number % len(senders)], self.versions(step)
            for missing in step.rights:
                sufficient = {missing.operation, step.or_operation, *IMPLIED_BY.get(missing.operation, ())}
                others = [missing._replace(operation=other) for other in range(3, 13) if other not in sufficient]
                self.admin.give(user, *others, *(right for right in step.rights if right != missing))
                for version in versions[-1:] if step.api == "ShareAcknowledge" else versions:
                    self.refused(user, step, missing, version)
            self.admin.give(user, *step.rights)
            self.served(user, step, versions[-1])

    def refused(self, user, step, missing, version):
        response = user.ask(step.api, step.body, version)
        what = f"{step.api} v{version} by {user.principal} without {missing}: {response}"
        equal(errors(response), step.errors_without(missing), what)
        assert "secret record" not in repr(response) and "Tags" not in response, what
        if step.reveals:
            assert step.reveals not in repr([caller.call(step.api, step.body, version) for caller in user.callers]), what
        return response

    def served(self, user, step, version):
        def is_served(response):
            assert not errors(response) & set(acls.DENIED.values()), f"{step.api} with {step.rights}: {response}"
            return errors(response) <= step.then and (step.reveals or "") in repr(response)

        user.ask(step.api, step.body, version, until=is_served)

    def check_reveals_nothing(self, step, response):
        sent = [value for _, value in leaves(step.body)]
        for field, value in self.compared(response):
            is_secret = "secret" in str(value) or value == self.names.topic_id
            assert not is_secret or value in sent, f"{step.api} reveals {field}: {response}"

    def compared(self, response):
        """Returns the fields that must not depend on the resources. Kafka's messages quote the whole request."""
        fields = leaves({**response, "Brokers": None, "ControllerId": None})
        kept = [(field, value) for field, value in fields if self.is_chronik or field != "ErrorMessage"]
        return [(field, value.replace("absent", "secret") if isinstance(value, str) else value) for field, value in kept]

    def versions(self, step):
        return [version for version in self.apis[step.api] if covers(step.versions, version)]

    def state(self):
        """Returns everything that a step could change."""
        admin, names = self.admin, self.names
        configured = [{"ResourceType": 2, "ResourceName": names.topic}, {"ResourceType": 4}]
        ends = [admin.do("ListOffsets", {"ReplicaId": -1, "Topics": names.topics(Timestamp=end)}) for end in (-1, -2)]
        return [
            values_of(ends, "Offset"),
            sorted(values_of(admin.do("Metadata", {}), "ReplicaNodes")),
            set(values_of(admin.ask_all("ListGroups", {}), "GroupId")),
            admin.do("OffsetFetch", {"GroupId": names.group}, 7),
            admin.do("DescribeTransactions", {"TransactionalIds": [names.transactional_id]}),
            admin.do("DescribeConfigs", {"Resources": configured}),
            admin.do("ListConfigResources", {"ResourceTypes": [2, 16, 32]}),
            admin.do("DescribeAcls", acls.EVERY_ACL),
            admin.do("DescribeUserScramCredentials", {}),
            "DescribeClientQuotas" in self.apis and admin.do("DescribeClientQuotas", {}),
            admin.do("ApiVersions", {"ClientSoftwareName": "e2e", "ClientSoftwareVersion": "1"})["FinalizedFeatures"],
        ]
