// The last log line of a process that dies of a fatal signal or a failed assertion.
// The process still ends by the signal, so core dumps and the service manager are not affected.
#pragma once

namespace mortar {

// Call once, from the main thread.
void install_crash_log();

// A crash also appends the lines `cause`, `place` and `ended_at` to this descriptor; -1 for none.
void set_crash_record_descriptor(int fd);

}  // namespace mortar
