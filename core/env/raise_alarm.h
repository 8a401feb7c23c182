// Reports an alarm in a node's log, and to the simulator.
#pragma once

#include <initializer_list>
#include <string>

#include "core/base/alarm.h"
#include "core/env/log.h"

namespace mortar {

inline void raise_alarm(Log& log, Alarm alarm, std::initializer_list<LogField> fields) {
    // Producer windows are rebuilt from the log, so losing them loses no data.
    if (alarm == Alarm::PRODUCER_WINDOWS_AHEAD || alarm == Alarm::PRODUCER_WINDOWS_DAMAGED ||
        is_torn_tail(alarm)) {
        log.warn(alarm_name(alarm), fields);
    } else {
        log.error(alarm_name(alarm), fields);
    }
    std::string detail;
    for (const LogField& field : fields)
        detail.append(detail.empty() ? "" : " ").append(field.key).append("=").append(field.value);
    alarm_seen(&log, alarm, detail);
}

}  // namespace mortar
