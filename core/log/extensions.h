// The optional fields of a record: a list of `type u8, length u32, bytes`. Unknown types are skipped.
#pragma once

#include "core/log/record.h"
#include "core/wire/messages.h"

namespace mortar {

// Stores the headers, and the timestamp unless it is 0. Empty if there is neither.
ByteVector encode_extensions(const wire::Properties& properties);
// Borrows from the record. The timestamp is the record's own, unless it has that of an earlier record of the same message.
wire::Properties properties_of(const Record& record);

}  // namespace mortar
