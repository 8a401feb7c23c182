#include "core/tier/tier_node.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "core/fiber/deadline.h"
#include "core/meta/tier_policy.h"
#include "core/tier/backoff.h"
#include "core/tier/need_list.h"
#include "core/tier/object_names.h"

namespace mortar {
namespace {

constexpr std::uint64_t PUT_BYTES_PER_TIMEOUT = 8U << 20;
// A full store may still take an empty object.
constexpr std::size_t WRITE_PROBE_BYTES = 64U << 10;

bool needs_store(const Topic& topic) {
    return tier_policy(topic.settings).uploads ||
           std::ranges::any_of(topic.tier.partitions,
                               [](const PartitionTier& state) { return state.object_count > 0; });
}

}  // namespace

TierNode::TierNode(Env& env, const MetadataLog& metadata, MeteredStore* store, Settings settings)
    : env_(env),
      metadata_(metadata),
      store_(store),
      settings_(std::move(settings)),
      upload_memory_(std::make_shared<Quota>(settings_.upload_memory_bytes,
                                             MemoryCharge(settings_.memory, MemoryUse::TRAFFIC))) {
    MORTAR_ASSERT(options().object_bytes > 0 && options().delete_delay.has_value());
}

MonoTime TierNode::request_deadline(std::uint64_t bytes) const {
    return deadline_after(
        env_.clock,
        options().request_timeout * static_cast<std::int64_t>(1 + bytes / PUT_BYTES_PER_TIMEOUT));
}

void TierNode::run(Fiber& fiber) {
    Rng rng = env_.rng.stream("tier.node");
    StoreBackoff backoff;
    MonoTime check_at;
    do {
        follow_catalog();
        const std::uint64_t store_id = metadata_.catalog().store().store_id;
        if (!is_store_needed_ || store_id == 0) {
            access_.on_checked(std::nullopt, env_.clock.now());
        } else if (store_ == nullptr) {
            access_.on_checked(false, env_.clock.now());
        } else if (env_.clock.now() >= check_at) {
            const bool matches = check_store(fiber).ok() && check_lacking(fiber).ok() &&
                                 check_writing(fiber, rng).ok();
            access_.on_checked(matches, env_.clock.now());
            if (matches) backoff.reset();
            check_at = deadline_after(
                env_.clock, matches ? options().ownership_interval : backoff.next(options(), rng));
        }
        log_changes();
        // Without a topic that uses the store, only a snapshot from the leader can go unnoticed.
    } while (topics_.empty()
                 ? !store_needed_.wait(fiber, deadline_after(env_.clock, seconds(1)))
                        .is(ErrorCode::CANCELLED)
                 : env_.scheduler.sleep_until(fiber, deadline_after(env_.clock, options().interval))
                       .ok());
}

void TierNode::on_applied(const Mutation& mutation) {
    if (mutation.mutation_id == followed_.next()) followed_ = mutation.mutation_id;
    if (const auto* configured = std::get_if<TopicConfigured>(&mutation.body)) {
        watch(metadata_.catalog().find_topic(configured->topic_id));
    } else if (const auto* created = std::get_if<TopicCreated>(&mutation.body)) {
        watch(metadata_.catalog().find_topic(created->name));
    }
}

void TierNode::watch(const Topic* topic) {
    if (topic == nullptr) return;
    const bool uploads = tier_policy(topic->settings).uploads;
    if (uploads || topic->tier.index_topic != TopicId(0)) topics_.insert(topic->topic_id);
    if (uploads && !std::exchange(is_store_needed_, true)) store_needed_.notify_all();
}

void TierNode::follow_catalog() {
    const Catalog& catalog = metadata_.catalog();
    const MutationId last = catalog.last_mutation();
    // At the start, and when a snapshot has replaced the catalog.
    if (std::exchange(followed_, last) != last) {
        for (const auto& [topic_id, topic] : catalog.topics())
            watch(&topic);
    }
    if (std::exchange(weighed_, last) == last) return;
    std::erase_if(topics_, [&catalog](TopicId topic_id) {
        const Topic* topic = catalog.find_topic(topic_id);
        return topic == nullptr ||
               (topic->tier.index_topic == TopicId(0) && !tier_policy(topic->settings).uploads);
    });
    const auto has_need = [&catalog](TopicId topic_id) {
        return needs_store(*catalog.find_topic(topic_id));
    };
    const auto is_orphan = [&catalog](TopicId index_id) {
        return catalog.find_topic(catalog.find_topic(index_id)->tier.index_of) == nullptr;
    };
    const bool was_needed =
        std::exchange(is_store_needed_, std::ranges::any_of(topics_, has_need) ||
                                            std::ranges::any_of(catalog.index_topics(), is_orphan));
    if (is_store_needed_ && !was_needed) store_needed_.notify_all();
}

StoreMatch TierNode::match() const {
    if (store_ == nullptr) return is_store_needed_ ? StoreMatch::NO_STORE : StoreMatch::UNUSED;
    if (has_right_store() && !lacking_) return StoreMatch::MATCHES;
    if (!is_store_needed_) return StoreMatch::UNUSED;
    return is_right_store_.has_value() || lacking_ ? StoreMatch::OTHER_STORE
                                                   : StoreMatch::UNCHECKED;
}

Result<void> TierNode::check_store(Fiber& fiber) {
    MORTAR_ASSERT(store_ != nullptr);
    const bool had_cold_messages = has_cold_messages();
    bool has_object = false;
    for (const ObjectOwner& directory : metadata_.catalog().store().directories()) {
        const ObjectPage page =
            MORTAR_TRY(store_->list(fiber, data_directory(directory), "", 1, request_deadline()));
        has_object = !page.objects.empty();
        if (has_object) break;
    }
    is_right_store_ = has_object || !had_cold_messages || !has_cold_messages();
    MORTAR_SOMETIMES(!has_right_store(), "object storage: a node has another store");
    return has_right_store() ? Result<void>() : make_error(ErrorCode::INVALID_CONFIG, mismatch());
}

// Whether readers need an object.
bool TierNode::has_cold_messages() const {
    const Catalog& catalog = metadata_.catalog();
    return std::ranges::any_of(catalog.index_topics(), [&catalog](TopicId index_id) {
        const Topic* topic = catalog.find_topic(catalog.find_topic(index_id)->tier.index_of);
        if (topic == nullptr || tier_policy(topic->settings).drops_objects) return false;
        for (std::size_t i = 0; i < topic->tier.partitions.size(); ++i) {
            if (topic->tier.local_after(i) > topic->retention.trimmed_through(i)) return true;
        }
        return false;
    });
}

Result<bool> TierNode::read_own_proof(Fiber& fiber, const ObjectProof& proof) {
    MORTAR_ASSERT(store_ != nullptr);
    return read_proof(fiber, *store_, proof, request_deadline());
}

Result<bool> TierNode::read_leaders_proof(Fiber& fiber, const ObjectProof& proof) {
    if (store_ == nullptr) return false;
    const bool has_object = MORTAR_TRY(read_proof(fiber, *store_, proof, request_deadline()));
    lacking_ = has_object ? std::nullopt : std::optional(proof);
    return has_object;
}

// OBJECT_MISSING while the store still lacks that object, and readers may need it.
Result<void> TierNode::check_lacking(Fiber& fiber) {
    if (!lacking_) return {};
    const ObjectProof proof = *lacking_;
    const std::optional<ObjectName> name = ObjectName::parse(proof.name);
    const Topic* topic = name ? metadata_.catalog().find_topic(name->key.topic_id) : nullptr;
    const bool is_needed = name && topic != nullptr &&
                           !tier_policy(topic->settings).drops_objects &&
                           topic->tier.index_topic != TopicId(0) &&
                           name->last > topic->retention.trimmed_through(name->key.partition.value);
    if (is_needed && !MORTAR_TRY(read_proof(fiber, *store_, proof, request_deadline())))
        return make_error(ErrorCode::OBJECT_MISSING);
    if (lacking_ && lacking_->name == proof.name) lacking_.reset();
    return {};
}

// The peers try at their next check, which is before this node reports LOST. So a store that takes no writes at all moves no leader.
Result<void> TierNode::check_writing(Fiber& fiber, Rng& rng) {
    const bool is_in_doubt =
        witness_.take_write_request() || has_probe_failed_ || are_puts_refused();
    has_probe_failed_ = false;
    if (!is_in_doubt || !witness_.has_other_voters()) return {};
    const std::string name = fmt::format("{}{:016x}", WRITE_PROBE_PREFIX, rng.next());
    Result<void> written = store_->put(
        fiber, name, std::make_shared<const ByteVector>(WRITE_PROBE_BYTES), request_deadline());
    has_probe_failed_ = !written.ok();
    if (has_probe_failed_) witness_.ask_to_write();
    return written;
}

bool TierNode::are_puts_refused() const {
    return store_ != nullptr && store_->puts_failing_since() != NEVER &&
           env_.clock.now() - store_->puts_failing_since() >= options().retry_delay_max;
}

std::string TierNode::mismatch() const {
    const StoreOwnership& known = metadata_.catalog().store();
    const std::string effect = "; this node uploads, frees and deletes nothing";
    if (store_ == nullptr && topics_.empty()) {
        return "deleted topics have objects in " + known.location +
               ", but this node has no object_store; the cluster forgets them after "
               "object_store_delete_delay_ms, and they then stay in the store";
    }
    if (store_ == nullptr) {
        return "topics use object storage, but this node has no object_store" +
               (known.store_id == 0 ? "" : " (the cluster uses " + known.location + ")") + effect;
    }
    if (lacking_ && is_right_store_.value_or(true)) {
        return store_->location() + " lacks the object " + lacking_->name +
               ", which the leader has just read, so the nodes do not share one store";
    }
    return store_->location() +
           " has no object of this cluster, although readers need those that it stored in " +
           known.location + "; correct object_store, or copy the objects there" + effect;
}

TierStatus TierNode::status() const {
    TierStatus status{.match = match(), .delete_delay = delete_delay()};
    if (status.match == StoreMatch::NO_STORE || status.match == StoreMatch::OTHER_STORE)
        status.mismatch = mismatch();
    if (store_ == nullptr) return status;
    status.location = store_->location();
    // Whoever still needs a kind of request repeats it within this time.
    const Duration longest_put = request_deadline(options().object_bytes) - env_.clock.now();
    status.traffic = store_->traffic(longest_put + options().retry_delay_max);
    return status;
}

void TierNode::log_changes() {
    if (!is_store_needed_ && logged_mismatch_.empty() && !is_outage_logged_) return;
    const TierStatus now = status();
    if (std::exchange(logged_mismatch_, now.mismatch) != now.mismatch && !now.mismatch.empty())
        env_.log.error("object_store_mismatch", {{"reason", now.mismatch}});
    const std::optional<MonoTime> since = now.traffic.failing_since;
    if (is_outage_logged_ && !since) {
        is_outage_logged_ = false;
        env_.log.info("object_store_recovered");
    } else if (!is_outage_logged_ && since &&
               env_.clock.now() - *since >= options().retry_delay_max) {
        is_outage_logged_ = true;
        env_.log.warn("object_store_failing", {{"reason", now.traffic.last_error}});
    }
}

}  // namespace mortar
