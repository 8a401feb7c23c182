// A second cluster uses the objects of the first: a clone of its disks, or one that was restored from its backup. Neither deletes
// what the other needs, until the operator gives the objects to one of them.
#include <algorithm>

#include "sim/acceptance/acceptance.h"
#include "sim/acceptance/tiered_topic.h"
#include "sim/checkers/tier_checkers.h"

namespace mortar::sim {
namespace {

constexpr int SAFE_DELETION_CHECKER = 153;

class SharedStoreTest {
  public:
    explicit SharedStoreTest(Site& site)
        : first_site_(site),
          second_site_(site.scene()),
          first_(site.cluster()),
          second_(second_site_.cluster()) {}

    Result<void> run() { return second_site_.finish(share()); }

  private:
    Result<void> share() {
        MORTAR_TRY(first_site_.restart_all());
        MORTAR_TRY(original_.create({{"local.retention.ms", "0"}}));
        MORTAR_TRY(original_.publish(60));
        MORTAR_TRY(original_.await_all_cold());
        // By then it may delete.
        first_.wait(milliseconds(first_.rng().between(0, 6'000)));
        copy_.continue_from(original_);
        const bool is_clone = first_.rng().one_in(2);
        MORTAR_TRY(is_clone ? clone() : restore());
        connect_to_store(second_.brokers(), bucket_, milliseconds(20));
        MORTAR_TRY(second_site_.restart_all());
        MORTAR_TRY(copy_.read(Sequence(1), copy_.last()));
        // Each has objects that the other's index lacks, with the same sequences.
        MORTAR_TRY(copy_.publish(30));
        MORTAR_TRY(original_.publish(30));
        bucket_->refuses_deletions = first_.rng().one_in(3);
        run_both(seconds(8));
        bucket_->refuses_deletions = false;
        const bool gives_up_original = is_clone && first_.rng().one_in(2);
        TieredTopic& dropped = gives_up_original ? original_ : copy_;
        TieredTopic& kept = gives_up_original ? copy_ : original_;
        MORTAR_TRY(remove_messages(gives_up_original ? first_ : second_, dropped));
        if (first_.rng().one_in(2) && second_.leader() != nullptr)
            second_.restart(*second_.leader());
        // Neither can then renew its list of needs.
        bucket_->is_full = first_.rng().one_in(3);
        run_both(seconds(3));
        bucket_->is_full = false;
        run_both(seconds(22));
        MORTAR_TRY(first_.expect(Got(kept.tier().local_after) == kept.last(),
                                 "uploads go on while two clusters share the store"));
        for (const SeenEntry& entry : kept.objects())
            MORTAR_TRY(first_.expect(bucket_->find(entry.name) != nullptr,
                                     "no cluster deletes another's object " + entry.name));
        MORTAR_TRY(kept.read(Sequence(1), kept.last()));
        if (!gives_up_original)
            first_site_.excuse(SAFE_DELETION_CHECKER,
                               "the copy adopts the objects of the original");
        return gives_up_original ? adopt(first_, second_) : adopt(second_, first_);
    }

    Result<void> clone() {
        MORTAR_SOMETIMES(true, "acceptance: a clone shares the object store");
        second_site_.clone_disks_of(first_site_);
        return {};
    }

    Result<void> restore() {
        MORTAR_SOMETIMES(true, "acceptance: a restored cluster shares the object store");
        const ByteVector archive = MORTAR_TRY(first_.take_backup());
        for (const auto& broker : second_.brokers())
            MORTAR_TRY(second_site_.restore(*broker, archive));
        return {};
    }

    Result<void> remove_messages(DrillCluster& cluster, TieredTopic& topic) {
        if (first_.rng().one_in(2)) return cluster.delete_topic(topic.name());
        MORTAR_TRY(topic.client().purge(topic.name()));
        return {};
    }

    // The heir has removed all its messages, so every object must go.
    Result<void> adopt(DrillCluster& heir, DrillCluster& retired) {
        for (const auto& broker : retired.brokers())
            retired.kill(*broker);
        MORTAR_TRY(heir.manage("", {wire::ManageAction::ADOPT_OBJECTS}));
        return heir.await("a cluster deletes the objects that it has adopted",
                          TieredTopic::WORK_WITHIN,
                          [this] { return object_names(*bucket_).empty(); });
    }

    // Each cluster has a world of its own.
    void run_both(Duration duration) {
        constexpr Duration TURN = milliseconds(50);
        for (Duration passed; passed < duration; passed = passed + TURN) {
            first_.wait(TURN);
            second_.wait(TURN);
        }
    }

    Site& first_site_;
    Site second_site_;
    DrillCluster& first_;
    DrillCluster& second_;
    std::shared_ptr<SimBucket> bucket_ = first_site_.add_store();
    TieredTopic original_{first_, "shared"};
    TieredTopic copy_{second_, "shared"};
};

}  // namespace

Result<void> accept_shared_store(Site& site) {
    return std::make_unique<SharedStoreTest>(site)->run();
}

}  // namespace mortar::sim
