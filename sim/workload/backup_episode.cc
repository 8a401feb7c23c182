// An operator takes one backup after another. The copy is slow, so that failovers, retention and deletions come in between.
#include <algorithm>

#include "core/backup/backup_source.h"
#include "core/backup/copier.h"
#include "sim/checkers/backup_checker.h"
#include "sim/checkers/tier_checkers.h"
#include "sim/workload/episode.h"
#include "sim/workload/episodes.h"

namespace mortar::sim {
namespace {

class BackupEpisode final : public Episode {
  public:
    explicit BackupEpisode(RunState& state)
        : Episode(state, "backups"),
          checker_(add_checker<BackupChecker>(state.view,
                                              state.tier ? state.tier->bucket().get() : nullptr)) {}

  private:
    Result<void> run(Fiber& fiber) override {
        link_ = std::make_unique<client::Link>(env_, link_options());
        link_->start();
        do {
            while (is_awaited() && faults_on() && state_.tier->objects().partitions().empty())
                MORTAR_TRY(sleep(fiber, milliseconds(200)));
            MORTAR_TRY(
                pause(fiber, after(milliseconds(rng_.between(1, is_awaited() ? 1'500 : 6'000)))));
            MORTAR_TRY(take_backup(fiber));
        } while (faults_on());
        link_->close(fiber);
        return {};
    }

    // A copy of the cluster is to be restored from the first backup that names objects.
    bool is_awaited() const { return state_.restores_copy() && state_.latest_archive.empty(); }

    // Ends early when the ledger moves to a new log, which takes only a moment.
    Result<void> pause(Fiber& fiber, MonoTime until) {
        const auto moves_ledger = [](const auto& broker) {
            if (!broker->is_ready()) return false;
            const LedgerGenerations& ledger = broker->broker()->catalog().ledger();
            return ledger.first != ledger.last;
        };
        MORTAR_TRY(sleep(fiber, std::min(until - node_.clock().now(), milliseconds(500))));
        while (node_.clock().now() < until && std::ranges::none_of(state_.brokers, moves_ledger))
            MORTAR_TRY(sleep(fiber, milliseconds(10)));
        return {};
    }

    void check_manifest(const BackupManifest& manifest) {
        for (const auto& broker : state_.brokers) {
            if (!broker->is_ready()) continue;
            const ReplicaView view = broker->replica_view();
            if (view.is_leader && view.leader_epoch == manifest.leader_epoch)
                checker_.on_manifest(manifest, *broker->broker());
        }
    }

    Result<void> take_backup(Fiber& fiber) {
        archive_.clear();
        backup::ArchiveWriter writer([this](Fiber&, ByteSpan bytes) -> Result<void> {
            ByteWriter(archive_).bytes(bytes);
            return {};
        });
        backup::Copier copier(env_, *link_, patience(), writer);
        if (state_.tier && rng_.one_in(2)) copier.include_objects();
        const backup::Contents& contents = writer.contents();
        const MonoTime may_expire_at = after(BACKUP_IDLE_MAX / 2);
        const std::int64_t pause_ms_max = is_awaited() || rng_.one_in(3) ? 1 : 800;
        checker_.on_backup_began();
        Result<void> copied;
        MonoTime asked_at;
        while (copied.ok() && !contents.is_complete()) {
            const bool wants_manifest = contents.due().section == backup::Section::MANIFEST;
            asked_at = state_.world.now();
            copied = copier.copy_more(fiber);
            if (copied.ok() && wants_manifest) check_manifest(contents.manifest());
            if (faults_on() && (!contents.may_restart() || rng_.one_in(4)))
                MORTAR_TRY(sleep(fiber, milliseconds(rng_.between(0, pause_ms_max))));
        }
        // Nothing holds back retention for a backup that was cut off for long.
        const bool has_expired = node_.clock().now() >= may_expire_at &&
                                 (copied.is(ErrorCode::OUT_OF_RANGE) || is_about_object(copied));
        if (copied.ok()) {
            MORTAR_TRY(checker_.on_archive(fiber, archive_));
            if (backup::names_objects(contents.manifest().catalog))
                state_.latest_archive = archive_;
        } else if (is_about_object(copied) && is_stored(contents.objects().due())) {
            state_.tier->on_read_error(
                make_error(ErrorCode::DIVERGENT_COMMITTED, copied.error().detail), asked_at);
        } else if (!has_expired) {
            checker_.on_backup_failed(copied.error());
        }
        return copier.release(fiber, patience());
    }

    static bool is_about_object(const Result<void>& copied) {
        return (copied.is(ErrorCode::DIVERGENT_COMMITTED) ||
                copied.is(ErrorCode::OBJECT_CORRUPT)) &&
               is_data_object(copied.error().detail);
    }

    // A fault may corrupt or hide an object, but no cluster may delete it during a backup.
    bool is_stored(const backup::NeededObject* object) const {
        return object != nullptr && state_.tier->bucket()->find(object->entry.name) != nullptr;
    }

    BackupChecker& checker_;
    std::unique_ptr<client::Link> link_;
    ByteVector archive_;
};

}  // namespace

std::unique_ptr<Episode> make_backup_episode(RunState& state) {
    return std::make_unique<BackupEpisode>(state);
}

}  // namespace mortar::sim
