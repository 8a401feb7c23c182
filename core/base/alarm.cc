#include "core/base/alarm.h"

#include "core/base/assert.h"

namespace mortar {

std::string_view alarm_name(Alarm alarm) {
    switch (alarm) {
        case Alarm::JOURNAL_DAMAGED:
            return "journal_damaged";
        case Alarm::LOG_DAMAGED:
            return "log_damaged";
        case Alarm::LOG_LOST_RECORDS:
            return "log_lost_records";
        case Alarm::METADATA_DURABLE_MARK_DAMAGED:
            return "metadata_durable_mark_damaged";
        case Alarm::METADATA_LOST_ITS_END:
            return "metadata_lost_its_end";
        case Alarm::METADATA_QUARANTINED:
            return "metadata_quarantined";
        case Alarm::METADATA_SNAPSHOT_DAMAGED:
            return "metadata_snapshot_damaged";
        case Alarm::PARTITION_QUARANTINED:
            return "partition_quarantined";
        case Alarm::PRODUCER_WINDOWS_AHEAD:
            return "producer_windows_ahead";
        case Alarm::PRODUCER_WINDOWS_DAMAGED:
            return "producer_windows_damaged";
        case Alarm::COPIES_DIVERGED:
            return "copies_diverged";
        case Alarm::FOLLOWER_IS_AHEAD:
            return "follower_is_ahead";
        case Alarm::METADATA_MUTATION_DOES_NOT_FIT:
            return "metadata_mutation_does_not_fit";
        case Alarm::LEDGER_NOT_MOVED:
            return "ledger_not_moved";
        case Alarm::JOURNAL_TAIL_TORN:
            return "journal_tail_torn";
        case Alarm::LOG_TAIL_CUT:
            return "log_tail_cut";
        case Alarm::METADATA_TAIL_TORN:
            return "metadata_tail_torn";
    }
    MORTAR_UNREACHABLE();
}

bool is_torn_tail(Alarm alarm) {
    return alarm == Alarm::JOURNAL_TAIL_TORN || alarm == Alarm::LOG_TAIL_CUT ||
           alarm == Alarm::METADATA_TAIL_TORN;
}

bool is_divergence(Alarm alarm) {
    return alarm == Alarm::COPIES_DIVERGED || alarm == Alarm::FOLLOWER_IS_AHEAD ||
           alarm == Alarm::METADATA_MUTATION_DOES_NOT_FIT;
}

}  // namespace mortar
