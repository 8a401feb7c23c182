// Alarms are the events by which a broker reports corrupt or diverged data. An operator reads them in the log
// (core/env/raise_alarm.h). The simulator gets them as values, so that its checkers do not depend on the log's wording.
#pragma once

#include <cstdint>
#include <string_view>

namespace mortar {

enum class Alarm : std::uint8_t {
    // This node's disk has lost or altered something that was synced.
    JOURNAL_DAMAGED,
    LOG_DAMAGED,
    LOG_LOST_RECORDS,
    METADATA_DURABLE_MARK_DAMAGED,
    METADATA_LOST_ITS_END,
    METADATA_QUARANTINED,
    METADATA_SNAPSHOT_DAMAGED,
    PARTITION_QUARANTINED,
    PRODUCER_WINDOWS_AHEAD,
    PRODUCER_WINDOWS_DAMAGED,
    // Replicas disagree about committed data.
    COPIES_DIVERGED,
    FOLLOWER_IS_AHEAD,
    METADATA_MUTATION_DOES_NOT_FIT,
    // A group's cursor cannot be decoded, so the ledger keeps its old log.
    LEDGER_NOT_MOVED,
    // A log has no clean end. A crash in the middle of a write explains that as well as corruption does.
    JOURNAL_TAIL_TORN,
    LOG_TAIL_CUT,
    METADATA_TAIL_TORN,
};

// The event's name in the log.
std::string_view alarm_name(Alarm alarm);
bool is_divergence(Alarm alarm);
bool is_torn_tail(Alarm alarm);

// source: the address of the node's Log. detail: text for people. The hook is null in production.
using AlarmHook = void (*)(const void* source, Alarm alarm, std::string_view detail);
void set_alarm_hook(AlarmHook hook);
void alarm_seen(const void* source, Alarm alarm, std::string_view detail);

}  // namespace mortar
