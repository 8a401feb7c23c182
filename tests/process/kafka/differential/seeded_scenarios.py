"""Random sequences. The requests follow from the seed alone, apart from the ids that a server assigns."""
import random
from dataclasses import dataclass, field, replace

from batches import CODECS, EPOCH_MS, batch, flipped
from group_requests import Group, Member
from log_requests import EARLIEST, LATEST, delete_records, fetch, list_offset, new_producer, one, produce
from schemas import APIS
from transaction_requests import ONE_SEGMENT, Transactional

LOG_STEPS = 200
REBALANCES = 8
PARTITIONS = 2


@dataclass
class Producer:
    """One producer in one partition."""
    id: int
    epoch: int = 0
    sequence: int = 0
    sent: list = field(default_factory=list)


def any_version(rng, api, first=0):
    return rng.choice([version for version in APIS[api].versions if version >= first])


def any_bytes(rng):
    return rng.choice([None, b"", rng.randbytes(rng.randrange(1, 20)), rng.randbytes(rng.randrange(1, 250))])


def any_batch(rng, count, **fields):
    records = [{"key": any_bytes(rng), "value": any_bytes(rng), "time": rng.randrange(-50, 50),
                "headers": [(rng.choice([b"a", b"b", b""]), any_bytes(rng)) for _ in range(rng.choice([0, 0, 1, 3]))]} for _ in range(count)]
    return batch(records, codec=rng.choice(list(CODECS)), time=EPOCH_MS + rng.randrange(1000), **fields)


def idempotent_batch(rng, producer):
    """Returns what it tries, the batch, and the number of records that this should add."""
    kind = rng.choice(["next"] * 5 + ["repeat"] * 3 + ["gap", "new epoch", "new epoch with a gap"]) if producer.sent else "next"
    if kind == "repeat":
        return kind, rng.choice(producer.sent[-7:]), 0
    count = rng.randint(1, 5)
    if kind == "new epoch":
        producer.epoch, producer.sequence = producer.epoch + rng.randint(1, 2), 0
    is_gap = kind.endswith("gap")
    records = any_batch(rng, count, producer=producer.id, epoch=producer.epoch + (kind == "new epoch with a gap"),
                        sequence=producer.sequence + is_gap * rng.randint(1, 3))
    if is_gap:
        return kind, records, 0
    producer.sequence += count
    producer.sent.append(records)
    return kind, records, count


def seeded_log(s, rng):
    topic = s.topic(partitions=PARTITIONS)
    ids = [new_producer(s) for _ in range(2)]
    producers = [[Producer(each) for each in ids] for _ in range(PARTITIONS)]
    ends = [0] * PARTITIONS
    for number in range(LOG_STEPS):
        index = rng.randrange(PARTITIONS)
        action = rng.choice(["plain", "corrupt", "idempotent", "idempotent", "idempotent", "idempotent", "fetch", "fetch", "search"])
        # Trimming comes last, because the servers remember trimmed producers for different times.
        if number >= LOG_STEPS * 0.8:
            action = rng.choice(["plain", "trim", "fetch", "bounds"])
        step = f"{number} {action}"
        offset = rng.randint(-1, ends[index] + 2)
        if action == "fetch":
            limits = rng.choice([{}, {"keep": 1, "max_bytes": rng.randrange(500)}])
            fetch(s, step, topic, offset, any_version(rng, "Fetch", 10), index, isolation=rng.randrange(2), **limits)
        elif action in ("search", "bounds"):
            timestamp = EPOCH_MS + rng.randrange(500, 1100) if action == "search" else rng.choice([EARLIEST, LATEST])
            list_offset(s, step, topic, timestamp, any_version(rng, "ListOffsets"), index)
        elif action == "trim":
            delete_records(s, step, topic, rng.choice([offset // 2, ends[index] + 1]), any_version(rng, "DeleteRecords"), index)
        else:
            if action == "idempotent":
                kind, records, count = idempotent_batch(rng, rng.choice(producers[index]))
                step += f", {kind}"
            else:
                records = any_batch(rng, count := rng.randint(1, 5))
            if action == "corrupt":
                records, count = flipped(records, rng.choice([rng.randrange(17, 21), rng.randrange(61, len(records))])), 0
            ends[index] += count
            produce(s, step, topic, records, any_version(rng, "Produce", 7), index, acks=rng.choice([1, -1]))
    for index in range(PARTITIONS):
        fetch(s, f"end of partition {index}", topic, ends[index], index=index)


def probe(group, rng, step, topic, members, former):
    """Requests that never wait and change nothing but offsets."""
    for number in range(rng.randint(2, 6)):
        member = rng.choice([*members, *members, *former[-2:], Member("nobody")])
        if rng.random() < 0.2:
            member = replace(member, instance=rng.choice([None, "unknown", *(each.instance for each in members)]))
        generation = group.generation + rng.choice([0, 0, 0, -1, 1])
        action = rng.choice(["heartbeat", "commit", "commit", "stale sync", "offsets", "describe"])
        name = f"{step}, {number} {action}"
        if action == "heartbeat":
            group.heartbeat(name, member, any_version(rng, "Heartbeat"), generation=generation)
        elif action == "commit":
            topics = one(topic, rng.randrange(PARTITIONS + 1), offset=rng.randrange(100), metadata=rng.choice([None, "", name]))
            group.commit(name, member, topics, any_version(rng, "OffsetCommit"), generation=generation)
        elif action == "stale sync":
            group.sync(name, member, version=any_version(rng, "SyncGroup"), generation=group.generation - 1)
        elif action == "offsets":
            group.offsets(name, [{"name": topic, "partitions": list(range(PARTITIONS))}], any_version(rng, "OffsetFetch"))
        else:
            group.describe(name, any_version(rng, "DescribeGroups"))


def seeded_group(s, rng):
    """The first member stays and all rank the protocols alike, because Kafka picks a new leader and breaks a tie arbitrarily."""
    def new_member(name):
        return Member(name, rng.choice([None, f"instance-{name}"]), rng.choice([("sticky", "range"), ("range",)]))

    topic, group = s.topic(partitions=PARTITIONS), Group(s)
    members, former = [group.found("first", new_member("leader"))], []
    for number in range(REBALANCES):
        cause = rng.choice(["join", "join", "leave", "change"]) if len(members) > 1 else "join"
        step = f"{number} {cause}"
        settled, waiting = list(members), []
        if cause == "join":
            members.append(member := new_member(f"m{number}"))
            waiting = [(member, group.begin_join(step, member, 5 if member.instance else any_version(rng, "JoinGroup")))]
        elif cause == "leave":
            former.append(members.pop(rng.randrange(1, len(members))))
            group.leave(step, former[-1], any_version(rng, "LeaveGroup"))
        else:
            member = rng.choice(members)
            member.metadata = step.encode()
            waiting = [(member, group.send_join(member))]
        group.await_state("PreparingRebalance", len(members))
        probe(group, rng, f"{step}, preparing", topic, settled, former)
        group.complete(step, waiting, [each for each in members if all(each is not member for member, _ in waiting)])
        probe(group, rng, f"{step}, completing", topic, members, former)
        group.sync_all(step, members, any_version(rng, "SyncGroup"))
        probe(group, rng, f"{step}, stable", topic, members, former)


def seeded_transactions(s, rng):
    topic = s.topic(configs=ONE_SEGMENT)
    producers, running = [Transactional(s, f"p{number}", topic, rng.random() < 0.5) for number in range(3)], set()
    for number in range(20):
        producer = rng.choice(producers)
        if rng.random() < 0.15:
            produce(s, f"{number} plain", topic, batch(1))
        elif producer in running and rng.random() < 0.6:
            producer.end(f"{number} end", commit=rng.random() < 0.5)
            running.remove(producer)
        else:
            producer.write(f"{number} write", rng.randint(1, 3))
            running.add(producer)
        end = list_offset(s, f"{number} latest", topic, LATEST, isolation=rng.randrange(2))["offset"]
        fetch(s, f"{number} fetch", topic, rng.randint(0, end), any_version(rng, "Fetch"), isolation=int(rng.random() < 0.8))


def scenarios(seeds):
    return {f"{scenario.__name__}_{seed}": lambda s, scenario=scenario, seed=seed: scenario(s, random.Random(seed))
            for seed in seeds for scenario in (seeded_log, seeded_group, seeded_transactions)}
