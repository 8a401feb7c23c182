#include "core/cold/fault_log.h"

#include "core/replica/replicated_log.h"

namespace mortar {
namespace {

constexpr Duration FAULT_LOG_INTERVAL = seconds(60);
constexpr Duration OVERDUE_LOG_INTERVAL = seconds(10);
constexpr Duration FAULT_LIFETIME = seconds(600);
constexpr std::size_t UNREADABLE_OBJECT_COUNT_MAX = 256;

}  // namespace

void FaultLog::on_fault(const Place& place, const Error& error) {
    const MonoTime now = env_.clock.now();
    const std::string object =
        place.block ? place.block->object->name : "the index of " + log_name(place.key);
    added_.notify_all();
    if (const auto known = faults_.find(object);
        known != faults_.end() && now - known->second.logged_at < FAULT_LOG_INTERVAL) {
        known->second = {place, error, now, known->second.logged_at};
        return;
    }
    if (faults_.size() >= UNREADABLE_OBJECT_COUNT_MAX) {
        std::erase_if(faults_, [&](const auto& each) {
            return now - each.second.logged_at >= FAULT_LOG_INTERVAL;
        });
    }
    if (faults_.size() >= UNREADABLE_OBJECT_COUNT_MAX) return;
    faults_.insert_or_assign(object, Fault{place, error, now, now});
    ++fault_count_;
    env_.log.error("object_unreadable",
                   {{"object", object},
                    {"reason", error.to_string()},
                    {"advice", "restore the object, or move its readers past it"}});
}

void FaultLog::on_overdue(const std::string& object, const std::string& reason) {
    if (env_.clock.now() < may_log_overdue_at_) return;
    may_log_overdue_at_ = env_.clock.now() + OVERDUE_LOG_INTERVAL;
    env_.log.warn("object_read_delayed", {{"object", object}, {"reason", reason}});
}

void FaultLog::on_read(const BlockRef& block) {
    const auto known = faults_.find(block.object->name);
    if (known == faults_.end()) return;
    const std::optional<BlockRef>& unreadable = known->second.place.block;
    if (!unreadable || unreadable->index != block.index) return;
    env_.log.info("object_readable_again", {{"object", known->first}});
    faults_.erase(known);
}

bool FaultLog::is_open(const Fault& fault) const {
    return env_.clock.now() - fault.met_at < FAULT_LIFETIME &&
           is_retained_(fault.place.key, fault.place.sequence);
}

std::vector<FaultLog::Place> FaultLog::open() const {
    std::vector<Place> places;
    for (const auto& [object, fault] : faults_) {
        if (is_open(fault)) places.push_back(fault.place);
    }
    return places;
}

ColdStatus FaultLog::status() const {
    ColdStatus status;
    status.fault_count = fault_count_;
    std::optional<MonoTime> latest;
    for (const auto& [object, fault] : faults_) {
        if (!is_open(fault) || fault.met_at < latest) continue;
        latest = fault.met_at;
        status.unreadable_object = object;
        status.fault = fault.error;
    }
    return status;
}

}  // namespace mortar
