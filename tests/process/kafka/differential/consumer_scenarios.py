"""Groups with group.protocol=consumer, and their change from and to the classic protocol."""
from codec import encode, parse
from group_requests import Group, Member
from log_requests import one

GROUP_RESOURCE = 32
SUBSCRIPTION = parse("version:i16=1 topics:[str] user_data:bytes=null owned:[name:str partitions:[i32]]")
ASSIGNMENT = parse("version:i16=1 topics:[name:str partitions:[i32]] user_data:bytes=null")


class ModernGroup(Group):
    """Its members read one topic."""

    def __init__(self, s, suffix="group", partitions=4):
        super().__init__(s, suffix)
        # Otherwise Kafka assigns in the background, and its responses depend on timing.
        for name, value in ("consumer.assignment.interval.ms", "0"), ("consumer.assignor.offload.enable", "false"):
            s.call("IncrementalAlterConfigs",
                   resources=[{"type": GROUP_RESOURCE, "name": self.name, "configs": [{"name": name, "value": value}]}])
        self.topic = s.topic(f"{suffix}-topic", partitions)
        self.topic_id = s.call("Metadata", topics=[self.topic])["topics"][0]["id"]
        s.settle()
        self.epochs = {}

    def beat(self, step, member, owns=None, version=None, **fields):
        owned = owns and [{"id": self.topic_id, "partitions": owns}]
        request = {"group": self.name, "member": member, "epoch": self.epochs.get(member, 0), "owned": owned}
        response = self.s.ask(step, "ConsumerGroupHeartbeat", version, **request | fields)
        if response["error"] == "NONE":
            self.epochs[member] = response["epoch"]
        if response["assignment"]:
            response["assignment"] = indexes(response["assignment"])
        return response

    def enter(self, step, member, **fields):
        return self.beat(step, member, [], **{"epoch": 0, "rebalance_timeout": 60_000, "topics": [self.topic], "assignor": "range"} | fields)

    def inspect(self, step, version=None, **fields):
        response = self.s.ask(step, "ConsumerGroupDescribe", version, groups=[self.name], **fields)
        for member in response["groups"][0]["members"]:
            member.update(assignment=indexes(member["assignment"]), target=indexes(member["target"]))
        self.listed(f"{step}, list", 5)

    def probe_offsets(self, step, member):
        for distance in (-2, -1, 0, 1):
            epoch = self.epochs.get(member, 2) + distance
            for index in (0, 3):
                self.commit(f"{step}, commit to {index} at {distance}", Member(member, id=member), one(self.topic, index=index, offset=1), 9,
                            generation=epoch)
            self.s.ask(f"{step}, fetch at {distance}", "OffsetFetch", 9,
                       groups=[{"name": self.name, "member": member, "epoch": epoch, "topics": None}])

    def subscription(self, *owned):
        return encode(SUBSCRIPTION, {"topics": [self.topic], "owned": [{"name": self.topic, "partitions": owned}] if owned else []})

    def send_join(self, member, version=None, **fields):
        return super().send_join(member, version, protocol_type="consumer", **fields)

    def found_classic(self, step, member, **assigned):
        self.generation = 0
        self.joined(f"{step}, join", member, self.begin_join(step, member))
        assignment = encode(ASSIGNMENT, {"topics": [{"name": self.topic, "partitions": [0, 1]}]} | assigned)
        self.sync(f"{step}, sync", member, assignments=[{"member": member.id, "assignment": assignment}])


def indexes(assignment):
    return str([sorted(topic["partitions"]) for topic in assignment["topics"]])


def consumer_handover(s):
    group = ModernGroup(s)
    group.inspect("unknown")
    group.enter("a joins", "a", rack="r1")
    group.beat("a confirms", "a", [0, 1, 2, 3])
    group.inspect("stable", 0, operations=True)
    group.enter("b joins", "b", version=0)
    group.beat("a must revoke", "a")
    group.beat("a still owns", "a", [0, 1, 2])
    group.beat("b waits", "b")
    group.inspect("revoking")
    group.probe_offsets("revoking", "a")
    previous = group.epochs["a"]
    group.beat("a has revoked", "a", [0, 1])
    group.beat("previous epoch, no partitions", "a", epoch=previous)
    group.beat("previous epoch, too many partitions", "a", [0, 1, 2], epoch=previous)
    group.beat("previous epoch", "a", [0, 1], epoch=previous, rebalance_timeout=60_000, topics=[group.topic])
    group.beat("future epoch", "a", [0, 1], epoch=previous + 2)
    group.beat("b takes over", "b")
    for member in ("a", "b", "stranger"):
        group.probe_offsets(f"stable, {member}", member)
    group.commit("old commit version", Member("a", id="a"), one(group.topic, offset=1), 8, generation=group.epochs["a"])
    group.commit("administrator commits", Member(""), one(group.topic, offset=1), 9, generation=-1)
    group.heartbeat("classic heartbeat", Member("a", id="a"), generation=group.epochs["a"])
    for version in (5, 6):
        group.describe(f"classic description {version}", version)
    s.ask("delete offsets", "OffsetDelete", group=group.name, topics=[{"name": group.topic, "partitions": [0]}])
    s.ask("delete", "DeleteGroups", groups=[group.name])
    group.enter("a joins again", "a")
    group.beat("b repeats its assignor", "b", assignor="range")
    group.beat("a leaves", "a", epoch=-1)
    group.inspect("assigning")
    group.beat("b gets all", "b")
    group.beat("b prefers uniform", "b", assignor="uniform")
    group.beat("b unsubscribes", "b", topics=[])
    group.beat("b leaves", "b", epoch=-1)
    group.inspect("empty")
    group.commit("administrator commits to the empty group", Member(""), one(group.topic, offset=2), 9, generation=-1)
    s.ask("delete the empty group", "DeleteGroups", groups=[group.name])


def consumer_invalid(s):
    group = ModernGroup(s)
    group.beat("unknown group", "a", epoch=1)
    group.beat("unknown group, leave", "a", epoch=-1)
    for fields in ({"group": ""}, {"instance": ""}, {"rack": ""}, {"rebalance_timeout": -1}, {"topics": None}, {"owned": None},
                   {"epoch": -2}, {"epoch": -3}, {"assignor": "sticky"}, {"assignor": ""}, {"pattern": "("}, {"pattern": "(?=a)"}):
        group.enter(str(fields), "a", **fields)
    group.enter("no member id", "")
    group.enter("joins with partitions", "a", owned=[{"id": group.topic_id, "partitions": [0]}])
    s.aliases[group.enter("no member id in version 0", "", version=0, topics=["no such topic"])["member"]] = "generated"
    for epoch in (1, -1):
        group.beat(f"stranger at {epoch}", "stranger", epoch=epoch)
    group.inspect("afterwards")
    s.ask("describe without a name", "ConsumerGroupDescribe", groups=[""])


def consumer_static(s):
    group = ModernGroup(s)
    group.enter("a joins", "a", instance="i")
    group.enter("instance in use", "b", instance="i")
    group.enter("a repeats its join", "a", instance="i")
    for epoch in (1, -1, -2):
        group.beat(f"other member at {epoch}", "b", instance="i", epoch=epoch)
        group.beat(f"other instance at {epoch}", "a", instance="j", epoch=epoch)
    previous = group.epochs["a"]
    group.beat("a stops", "a", instance="i", epoch=-2)
    group.beat("a goes on", "a", instance="i", epoch=previous)
    group.inspect("away")
    group.enter("b replaces a", "b", instance="i")
    group.beat("a is fenced", "a", instance="i", epoch=previous)
    group.probe_offsets("replaced", "b")
    group.inspect("replaced")
    group.leave("administrator removes it", Member("", instance="i"))
    group.inspect("removed")


def consumer_patterns(s):
    group = ModernGroup(s)
    s.topic("group-topic-longer")
    request = {"group": group.name, "member": "a", "rebalance_timeout": 60_000, "pattern": s.name(r"(?i:GROUP)-\w+"), "owned": []}
    # Kafka matches in the background.
    response = s.until(lambda response: response["assignment"]["topics"], "ConsumerGroupHeartbeat", **request)
    s.note("matches whole names", indexes(response["assignment"]))
    response = s.call("ConsumerGroupHeartbeat", **request | {"pattern": "", "epoch": response["epoch"]})
    s.note("pattern removed", indexes(response["assignment"]))


def consumer_migration(s):
    group = ModernGroup(s, partitions=2)
    old = Member("a", metadata=group.subscription())
    group.found_classic("classic", old)
    group.inspect("classic")
    group.enter("b joins", "b")
    group.inspect("mixed")
    group.heartbeat("a must join", old)
    group.sync("a syncs too late", old)
    for step, owned in ("owns both", (0, 1)), ("has revoked", (0,)):
        old.metadata = group.subscription(*owned)
        group.join(f"a {step}, join", old)
        group.sync(f"a {step}, sync", old, version=5, protocol_type="consumer", protocol="range")
        group.heartbeat(f"a {step}, heartbeat", old)
        group.beat(f"a {step}, b", "b")
    for distance in (-1, 0, 1):
        group.heartbeat(f"heartbeat at {distance}", old, generation=group.generation + distance)
        for index in (0, 1):
            group.commit(f"commit to {index} at {distance}", old, one(group.topic, index=index, offset=1),
                         generation=group.generation + distance)
    group.sync("other protocol, sync", old, version=5, protocol_type="consumer", protocol="other")
    group.join("other protocol, join", Member("c", protocols=("other",), metadata=group.subscription()))
    group.join("asks for an id", Member("d", metadata=group.subscription()))
    group.beat("b leaves", "b", epoch=-1)
    group.inspect("classic again")
    group.heartbeat("classic again, heartbeat", old)
    group.join("classic again, join", old)
    group.leave("a leaves", old)
    group.enter("c takes the empty group", "c")
    group.beat("c leaves", "c", epoch=-1)
    group.found_classic("custom assignor", Member("e", metadata=group.subscription()), user_data=b"state")
    group.enter("custom assignor, f joins", "f")
    group.offsets("offsets stay")


SCENARIOS = [consumer_handover, consumer_invalid, consumer_static, consumer_patterns, consumer_migration]
