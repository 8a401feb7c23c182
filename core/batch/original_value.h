// A replay is stored in its dead letter's envelope, but consumers and readers get the value that was first published.
#pragma once

#include "core/log/record.h"
#include "core/wire/envelope.h"

namespace mortar {

inline void take_out_of_envelope(Record& record) {
    if (record.kind != RecordKind::REPLAY) return;
    const Result<wire::Envelope> envelope = wire::decode_envelope(record.value);
    MORTAR_ASSERT(envelope.ok());  // admission looked at it
    record.value = envelope->original;
}

}  // namespace mortar
