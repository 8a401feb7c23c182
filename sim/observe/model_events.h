// model_events: translates the broker's requests, frames and records into the plain values that the delivery model takes.
#pragma once

#include "core/group/observer.h"
#include "sim/model/history.h"

namespace mortar::sim {

model::Request to_model(const DeliveryObserver::Request& request);
model::Notice to_model(const wire::Notice& notice);
model::Delivery to_model(const wire::Msg& msg);
model::Record to_model(const Record& record);
model::LedgerEntry to_model(const LedgerEvent& event);
model::Progress to_model(const Cursor& cursor);
// frame: a whole OK or ERR.
model::Response response_to_model(ByteSpan frame);

}  // namespace mortar::sim
