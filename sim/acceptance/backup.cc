// What a running backup holds, and what a restore brings back or refuses: the rules of docs/backup.md.
#include <fmt/format.h>

#include <algorithm>
#include <deque>

#include "core/backup/backup_id.h"
#include "core/backup/backup_source.h"
#include "core/backup/copier.h"
#include "core/client/tokens.h"
#include "sim/acceptance/acceptance.h"
#include "sim/acceptance/test_client.h"
#include "sim/drill/inventory.h"

namespace mortar::sim {
namespace {

// Three of them need two sections of an archive.
constexpr std::size_t LARGE_VALUE_BYTES = 360'000;

// A backup that advances only when it is told to.
class SteppedBackup {
  public:
    explicit SteppedBackup(DrillCluster& cluster)
        : writer_([this](Fiber&, ByteSpan bytes) -> Result<void> {
              ByteWriter(archive_).bytes(bytes);
              return {};
          }),
          client_(std::make_unique<TestClient>(cluster)),
          copier_(client_->env(), client_->link(), DrillCluster::CALL_PATIENCE, writer_) {}

    const ByteVector& archive() const { return archive_; }
    const backup::Contents& contents() const { return writer_.contents(); }
    const std::vector<std::size_t>& section_ends() const { return section_ends_; }

    Result<void> step() {
        MORTAR_TRY(client_->run([this](Fiber& fiber, const client::QueryContext&) {
            return copier_.copy_more(fiber);
        }));
        section_ends_.push_back(archive_.size());
        return {};
    }
    // Stops before the first request for that log.
    Result<void> copy_until(std::optional<PartitionKey> log) {
        while (!writer_.contents().is_complete() && writer_.contents().due().log.key != log)
            MORTAR_TRY(step());
        return {};
    }
    Result<void> finish() {
        MORTAR_TRY(copy_until(std::nullopt));
        return client_->run([this](Fiber& fiber, const client::QueryContext&) {
            return copier_.release(fiber, DrillCluster::CALL_PATIENCE);
        });
    }

  private:
    ByteVector archive_;
    std::vector<std::size_t> section_ends_;
    backup::ArchiveWriter writer_;
    std::unique_ptr<TestClient> client_;
    backup::Copier copier_;
};

// Each new leader times idle backups from its own start.
Result<void> await_last_handover(DrillCluster& cluster) {
    const auto is_over = [&] { return cluster.leader() == cluster.brokers().front().get(); };
    if (is_over()) return {};
    MORTAR_SOMETIMES(true, "acceptance: a handover comes while a backup is idle");
    return cluster.await("the preferred node leads", BACKUP_IDLE_MAX, is_over);
}

// Two backups overtake each other within one partition.
Result<void> hold_for_the_slower(DrillCluster& cluster, TestClient& client) {
    const PartitionKey log = MORTAR_TRY(client.create_topic("raced"));
    const Sequence last = MORTAR_TRY(client.publish(log, 6));
    const auto ask = [&](wire::BackupAction action, std::uint64_t backup_id, std::uint64_t from) {
        return client.send(client::encoded(
            wire::BackupRequest{action, backup::new_backup_id(backup_id), log, from, last}));
    };
    for (const std::uint64_t backup_id : {1u, 2u})
        MORTAR_TRY(ask(wire::BackupAction::MANIFEST, backup_id, 0));
    for (std::uint64_t from = 2; from <= last.value; ++from) {
        MORTAR_TRY(ask(wire::BackupAction::RECORDS, 1 + from % 2, from));
        MORTAR_TRY(client.purge("raced"));
        MORTAR_TRY(cluster.expect(Got(trimmed_through(cluster, log)) == Sequence(from - 2),
                                  "a purge stops at the slower backup's position"));
    }
    for (const std::uint64_t backup_id : {1u, 2u})
        MORTAR_TRY(ask(wire::BackupAction::END, backup_id, 0));
    return {};
}

// The ledger moves to a new log between the manifest and its copy.
Result<void> hold_for_one_attempt(Site& site) {
    DrillCluster& cluster = site.cluster();
    for (const auto& broker : cluster.brokers())
        broker->configure = [](BrokerOptions& options) { options.ledger_bytes_min = 1024; };
    MORTAR_TRY(site.restart_all());
    const Catalog& catalog = cluster.brokers().front()->broker()->catalog();
    TestClient client(cluster);
    const PartitionKey log = MORTAR_TRY(client.create_topic("moving"));
    const auto running_before = catalog.running_backups();
    SteppedBackup backup(cluster);
    MORTAR_TRY(backup.step());
    const std::uint64_t generation = catalog.ledger().last;
    for (int i = 0; i < 20 && catalog.ledger().first <= generation; ++i) {
        MORTAR_TRY(client.publish(log, 10));
        MORTAR_TRY(client.consume("moving", "mover", "aaaaaaaaaa"));
    }
    MORTAR_TRY(cluster.expect(Got(catalog.ledger().first) > generation, "the ledger moves"));
    MORTAR_TRY(backup.finish());
    return cluster.await("a backup that started again ends each of its attempts", seconds(1), [&] {
        return std::ranges::includes(running_before, catalog.running_backups());
    });
}

// A crash can end a restore at any operation. Leaves the node's directory without data.
Result<void> expect_all_or_nothing(Site& site, BrokerNode& broker, ByteSpan archive) {
    DrillCluster& cluster = site.cluster();
    SimDisk& disk = broker.node().disk();
    DiskState interrupted;
    std::uint64_t operation_count = 0;
    bool is_finished = false;
    bool changes_afterwards = false;
    site.observe_disk(broker, [&](OperationPoint point, const DiskOperation& operation) {
        if (point != OperationPoint::AFTER) return;
        if (is_finished) {
            changes_afterwards |= operation.op != DiskOp::SYNC_FOLDER || !operation.path.empty();
            return;
        }
        is_finished = as_string_view(disk.cached_read_part("identity", 0, 64))
                          .starts_with("mortarmq identity");
        if (!is_finished && cluster.rng().one_in(++operation_count)) interrupted = disk.image();
    });
    const Result<void> restored = site.restore(broker, archive);
    site.observe_disk(broker, nullptr);
    MORTAR_TRY(restored);
    MORTAR_TRY(cluster.expect(is_finished && !changes_afterwards,
                              "the identity file is the last step of a restore"));
    interrupted.lose_power(PowerImage::random(cluster.rng().next(), true));
    disk.restore(std::move(interrupted));
    MORTAR_TRY(cluster.expect(Got(site.restore(broker, archive)).ok(),
                              "a restore can be repeated after a power loss"));
    disk.wipe();
    broker.on_wiped();
    return {};
}

// Leaves the node's directory without data.
Result<void> expect_bad_archives_refused(Site& site, BrokerNode& broker,
                                         const SteppedBackup& backup) {
    DrillCluster& cluster = site.cluster();
    const ByteVector& whole = backup.archive();
    const std::vector<std::size_t>& ends = backup.section_ends();
    const auto without = [&whole](std::size_t from, std::size_t to) {
        ByteVector rest = whole;
        rest.erase(rest.begin() + static_cast<std::ptrdiff_t>(from),
                   rest.begin() + static_cast<std::ptrdiff_t>(to));
        return rest;
    };
    const auto flipped = [&](std::size_t from, std::size_t to) {
        ByteVector changed = whole;
        changed.at(from + cluster.rng().below(to - from)) ^= std::byte{1};
        return changed;
    };
    const std::size_t section = cluster.rng().below(ends.size() - 1);
    ByteVector longer = whole;
    longer.push_back({});
    const std::pair<const char*, ByteVector> archives[] = {
        {"ends after a section", without(ends[section], whole.size())},
        {"lacks its last byte", without(whole.size() - 1, whole.size())},
        {"lacks a section", without(ends[section], ends[section + 1])},
        {"has a corrupt manifest", flipped(0, ends[0])},
        {"has a corrupt section", flipped(ends[section], ends[section + 1])},
        {"goes on after its end", longer}};
    for (const auto& [flaw, archive] : archives) {
        MORTAR_TRY(cluster.expect(!site.restore(broker, archive).ok(),
                                  fmt::format("an archive that {} is refused", flaw)));
        MORTAR_TRY(cluster.expect(broker.node().disk().durable_names("topics").empty() &&
                                      !read_state(broker.durable_image()),
                                  "a failed restore leaves no data"));
    }
    return {};
}

// Whichever of its writes or syncs fails, a restore either says so or is complete. Its clean-up may fail too.
Result<void> restore_despite_disk_error(Site& site, BrokerNode& broker, ByteSpan archive) {
    std::int64_t countdown = site.cluster().rng().between(1, 100);
    std::int64_t removals = site.cluster().rng().between(1, 8);
    broker.node().disk().faults().fails = [&](const DiskOperation& operation) {
        if (countdown <= 0) return operation.op == DiskOp::REMOVE && --removals == 0;
        return operation.op == DiskOp::SYNC_DATA && --countdown == 0;
    };
    broker.node().restart();
    Result<void> restored =
        site.cluster().call(broker.node(), "a restore is repeated", [&](Fiber& fiber) {
            const bool is_done = Site::restore(fiber, broker, archive).ok();
            broker.node().disk().faults().fails = nullptr;
            return is_done ? Result<void>() : Site::restore(fiber, broker, archive);
        });
    Site::power_off(broker);
    return restored;
}

Result<void> restore_everywhere(Site& site, const SteppedBackup& backup) {
    DrillCluster& cluster = site.cluster();
    const DrillCluster::Brokers& brokers = cluster.brokers();
    for (const auto& broker : brokers)
        cluster.kill(*broker);
    MORTAR_TRY(site.remove(*brokers[1], "identity"));
    MORTAR_TRY(site.remove(*brokers[2], "identity"));
    MORTAR_TRY(site.remove(*brokers[2], "topics"));
    for (const auto& broker : brokers) {
        MORTAR_TRY(cluster.expect(
            !site.restore(*broker, backup.archive()).ok() && read_state(broker->durable_image()),
            "a restore leaves a directory with data alone"));
        broker->node().disk().wipe();
        broker->on_wiped();
    }
    MORTAR_TRY(expect_bad_archives_refused(site, *brokers[0], backup));
    MORTAR_TRY(expect_all_or_nothing(site, *brokers[1], backup.archive()));
    for (const auto& broker : brokers)
        MORTAR_TRY(restore_despite_disk_error(site, *broker, backup.archive()));
    return site.restart_all();
}

Result<void> hold_while_copying(Site& site) {
    DrillCluster& cluster = site.cluster();
    TestClient client(cluster);
    MORTAR_TRY(hold_for_the_slower(cluster, client));
    const PartitionKey first = MORTAR_TRY(client.create_topic("held", 4));
    for (std::uint16_t i = 0; i < 4; ++i)
        MORTAR_TRY(client.publish(sibling(first, i), 2));
    MORTAR_TRY(client.consume("held", "worker", "aaaaaaaa"));
    // Together they exceed the limit for a stack frame.
    std::deque<SteppedBackup> backups;
    SteppedBackup& slow = backups.emplace_back(cluster);
    SteppedBackup& quick = backups.emplace_back(cluster);
    SteppedBackup& abandoned = backups.emplace_back(cluster);
    MORTAR_TRY(slow.copy_until(first));
    MORTAR_TRY(client.set_policy("held",
                                 {.max_age_ms = 1, .when_settled = true, .drops_unsettled = true}));
    MORTAR_TRY(abandoned.copy_until(sibling(first, 2)));
    MORTAR_TRY(quick.finish());
    const wire::ManageResult purged = MORTAR_TRY(client.purge("held", true));
    MORTAR_TRY(cluster.expect(Got(purged.hold.kind) == RetentionHold::Kind::BACKUP,
                              "a purge names the backup that holds its messages"));
    MORTAR_TRY(expect_trimmed(cluster, first, 0, "the slowest backup decides what stays"));

    MORTAR_TRY(site.restart_all());
    MORTAR_TRY(TestClient(cluster).purge("held", true));
    MORTAR_TRY(expect_trimmed(cluster, first, 0, "a new leader keeps what a backup may need"));
    MORTAR_TRY(await_last_handover(cluster));
    for (int i = 0; i < 2; ++i) {
        cluster.wait(BACKUP_IDLE_MAX * 11 / 20);
        MORTAR_TRY(slow.step());
    }
    MORTAR_TRY(
        expect_trimmed(cluster, first, 2,
                       "a backup releases what it has copied, and an abandoned one everything"));
    MORTAR_TRY(
        expect_trimmed(cluster, sibling(first, 1), 0, "a backup holds what it may request again"));
    MORTAR_TRY(expect_trimmed(cluster, sibling(first, 3), 0,
                              "a backup may take any time while it makes progress"));
    MORTAR_TRY(slow.finish());
    MORTAR_TRY(expect_trimmed(cluster, sibling(first, 3), 2, "a finished backup holds nothing"));
    cluster.wait(seconds(3));
    return cluster.expect(Got(abandoned.finish()).is(ErrorCode::OUT_OF_RANGE),
                          "a backup fails if its messages are gone");
}

Result<void> expect_message_count(DrillCluster& cluster, const backup::Contents& contents,
                                  const Inventory& inventory) {
    std::uint64_t count = 0;
    for (const auto& [name, topic] : inventory.topics) {
        for (std::size_t i = 0; i < topic.records.size(); ++i) {
            for (const auto& [sequence, record] : topic.records[i])
                count += sequence > topic.trimmed[i].value ? 1U : 0U;
        }
    }
    return cluster.expect(contents.messages_added() == count && contents.message_count() == count,
                          "an archive counts the messages that a restore brings back");
}

}  // namespace

Result<void> accept_backup_holds(Site& site) {
    MORTAR_TRY(hold_while_copying(site));
    return hold_for_one_attempt(site);
}

Result<void> accept_restore(Site& site) {
    DrillCluster& cluster = site.cluster();
    TestClient client(cluster);
    std::map<PartitionKey, Sequence> ends;
    const auto fill = [&](const std::string& topic) -> Result<PartitionKey> {
        const PartitionKey log = MORTAR_TRY(client.create_topic(topic, 2));
        ends[log] = MORTAR_TRY(client.publish(log, 4));
        MORTAR_TRY(client.consume(topic, topic + ".worker", "ara"));
        ends[sibling(log, 1)] = MORTAR_TRY(client.publish(sibling(log, 1)));
        return log;
    };
    const PartitionKey trimmed = MORTAR_TRY(fill("trimmed"));
    const PartitionKey deleted = MORTAR_TRY(fill("deleted"));
    MORTAR_TRY(site.fail_over());
    const PartitionKey emptied = MORTAR_TRY(fill("emptied"));
    const PartitionKey deleted_late = MORTAR_TRY(fill("deleted-late"));
    const PartitionKey large = MORTAR_TRY(fill("large"));
    ends[large] = MORTAR_TRY(client.publish(large, 3, LARGE_VALUE_BYTES));
    ends[trimmed] = MORTAR_TRY(client.publish(trimmed));
    MORTAR_TRY(client.purge("trimmed"));
    MORTAR_TRY(client.purge("emptied", true));
    MORTAR_TRY(client.set_policy("large.dlq", {.max_bytes = 1u << 30}));
    Permissions rights;
    rights.publish = {"large"};
    MORTAR_TRY(client.create_token("publisher", rights));
    MORTAR_TRY(cluster.await_healthy());
    Inventory expected = MORTAR_TRY(take_inventory(cluster));

    // On the heap, because each holds a catalog.
    const auto held_backup = std::make_unique<SteppedBackup>(cluster);
    SteppedBackup& backup = *held_backup;
    MORTAR_TRY(std::make_unique<SteppedBackup>(cluster)->step());
    MORTAR_TRY(backup.copy_until(trimmed));
    // None of this belongs in the archive.
    TestClient latecomer(cluster);
    for (const PartitionKey log : {trimmed, emptied, large})
        MORTAR_TRY(latecomer.publish(log));
    MORTAR_TRY(client.consume("trimmed", "trimmed.worker", "a"));
    const auto delete_before = [&](const std::string& topic, PartitionKey log,
                                   PartitionKey next) -> Result<void> {
        MORTAR_TRY(backup.copy_until(next));
        expected.topics.erase(topic);
        expected.topics.erase(topic + ".dlq");
        expected.groups.erase(topic + ".worker");
        ends.erase(log);
        ends.erase(sibling(log, 1));
        return cluster.delete_topic(topic);
    };
    MORTAR_TRY(delete_before("deleted", deleted, sibling(deleted, 1)));
    MORTAR_TRY(delete_before("deleted-late", deleted_late, dead_letters_of(deleted_late)));
    MORTAR_TRY(backup.finish());
    MORTAR_TRY(expect_message_count(cluster, backup.contents(), expected));

    MORTAR_TRY(restore_everywhere(site, backup));
    const std::string lost = first_difference(expected, MORTAR_TRY(take_inventory(cluster)));
    MORTAR_TRY(cluster.expect(lost.empty(), "a restore brings back " + lost));
    for (auto& [log, end] : ends) {
        const Sequence resent = MORTAR_TRY(client.resend(log));
        MORTAR_TRY(
            cluster.expect(Got(resent) == end, "a restored cluster recognizes a resent message"));
        const Sequence next = MORTAR_TRY(client.publish(log));
        MORTAR_TRY(cluster.expect(Got(next) > end.plus(JUMP_SPAN_MIN),
                                  "a restored partition goes on after a jump"));
        end = next;
    }
    for (const PartitionKey log : {trimmed, emptied, large}) {
        const Sequence resent = MORTAR_TRY(latecomer.resend(log));
        MORTAR_TRY(cluster.expect(Got(resent) == ends[log].next(),
                                  "a message that came after the backup is no duplicate"));
    }
    return cluster.expect(Got(MORTAR_TRY(client.purge("large", true)).kept_count) == 0,
                          "no backup runs in a restored cluster");
}

}  // namespace mortar::sim
