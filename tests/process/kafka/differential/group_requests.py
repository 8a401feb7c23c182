"""A consumer group as a scenario drives it. Members have short names, which replace the server's ids in the transcript."""
from dataclasses import dataclass, field


def await_coordinator(s):
    s.until(lambda response: response["error"] == "NONE", "FindCoordinator", key="any")
    s.until(lambda response: response["error"] == "NONE", "OffsetFetch", group="any", topics=None)


@dataclass
class Member:
    name: str
    instance: str | None = None
    protocols: tuple = ("range",)
    metadata: bytes = b""
    settings: dict = field(default_factory=dict)  # other fields of its JoinGroup requests
    id: str = ""


class Group:
    def __init__(self, s, suffix="group"):
        await_coordinator(s)
        self.s = s
        self.name = s.name(suffix)
        self.generation = 0

    def send_join(self, member, version=None, **fields):
        protocols = [{"name": name, "metadata": member.metadata or f"{member.name} {name}".encode()} for name in member.protocols]
        request = {"group": self.name, "member": member.id, "instance": member.instance, "protocols": protocols}
        return self.s.connect().send("JoinGroup", version, client=member.name, **request | member.settings | fields)

    def joined(self, step, member, connection):
        response = self.s.note(step, connection.receive())
        connection.close()
        if isinstance(response, dict) and response["error"] in ("NONE", "MEMBER_ID_REQUIRED"):
            member.id = response["member"]
            self.s.aliases.setdefault(member.id, member.name)
            self.generation = max(self.generation, response["generation"])
        return response

    def join(self, step, member, version=None, **fields):
        return self.joined(step, member, self.send_join(member, version, **fields))

    def begin_join(self, step, member, version=5):
        """Sends the request that waits for the rebalance, after the one that asks for an id if the version has that."""
        if version >= 4 and not member.id and member.instance is None:
            self.join(f"{step}, {member.name} asks for an id", member, version)
        return self.send_join(member, version)

    def found(self, step, member, version=5):
        """Makes a stable group of one."""
        self.joined(f"{step}, join", member, self.begin_join(step, member, version))
        self.sync(f"{step}, sync", member, [member])
        return member

    def complete(self, step, waiting, others):
        """Completes a rebalance. `waiting` pairs the members that have sent their request with their connections."""
        for member, connection in [*waiting, *[(member, self.send_join(member)) for member in others]]:
            self.joined(f"{step}, {member.name} has joined", member, connection)

    def add(self, step, member, others):
        """Adds a member to a stable group, whose leader is the first of the others."""
        waiting = self.begin_join(step, member)
        self.await_state("PreparingRebalance", len(others) + 1)
        self.complete(step, [(member, waiting)], others)
        self.sync_all(step, [*others, member])
        return member

    def identity(self, member):
        return {"group": self.name, "generation": self.generation, "member": member.id, "instance": member.instance}

    def sync(self, step, member, assigned=(), version=None, **fields):
        assignments = [{"member": each.id, "assignment": f"{each.name} in {self.generation}".encode()} for each in assigned]
        return self.s.ask(step, "SyncGroup", version, **self.identity(member) | {"assignments": assignments} | fields)

    def sync_all(self, step, members, version=None):
        waiting = [(member, self.s.connect().send("SyncGroup", version, **self.identity(member))) for member in members[1:]]
        self.sync(f"{step}, {members[0].name} assigns", members[0], members, version)
        for member, connection in waiting:
            self.s.note(f"{step}, {member.name} is assigned", connection.receive())
            connection.close()

    def heartbeat(self, step, member, version=None, **fields):
        return self.s.ask(step, "Heartbeat", version, **self.identity(member) | fields)

    def commit(self, step, member, topics, version=None, **fields):
        return self.s.ask(step, "OffsetCommit", version, **self.identity(member) | {"topics": topics} | fields)

    def leave(self, step, member, version=None):
        return self.s.ask(step, "LeaveGroup", version, group=self.name, member=member.id,
                          members=[{"member": member.id, "instance": member.instance}])

    def describe(self, step, version=None, **fields):
        return self.s.ask(step, "DescribeGroups", version, groups=[self.name], **fields)

    def offsets(self, step, topics=None, version=None):
        return self.s.ask(step, "OffsetFetch", version, group=self.name, topics=topics)

    def listed(self, step, version=None, **fields):
        response = self.s.ask(step, "ListGroups", version, **fields)
        response["groups"] = [each for each in response["groups"] if each["name"] == self.name]

    def await_state(self, state, member_count):
        self.s.until(lambda response: [(each["state"], len(each["members"])) for each in response["groups"]] == [(state, member_count)],
                     "DescribeGroups", groups=[self.name])
