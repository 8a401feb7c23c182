#include "core/kafka/protocol/apis.h"

#include <algorithm>

#include "core/kafka/protocol/fields.h"
#include "core/kafka/protocol/messages/all.h"

namespace mortar::kafka {
namespace {

constexpr std::int16_t NEVER_FLEXIBLE = INT16_MAX;

// Every message has the same type of deleter, which compiles much faster than std::make_shared for each.
template <class Body>
std::shared_ptr<void> create_message() {
    void (*const destroy)(void*) = [](void* message) { delete static_cast<Body*>(message); };
    return {static_cast<void*>(new Body()), destroy};
}

template <class Body>
void visit_message(void* message, Fields& fields) {
    fields.structure("", *static_cast<Body*>(message));
}

template <class Body>
constexpr MessageType TYPE_OF{create_message<Body>, visit_message<Body>};

constexpr auto APIS = [] {
    std::array apis{
#define MORTAR_KAFKA_API(name, key, number, ...) \
    Api{ApiKey::key, #name, __VA_ARGS__, TYPE_OF<name##Request>, TYPE_OF<name##Response>},
#include "core/kafka/protocol/apis.def"
#undef MORTAR_KAFKA_API
    };
    std::ranges::sort(apis, {}, &Api::key);
    return apis;
}();

}  // namespace

std::span<const Api> all_apis() {
    return APIS;
}

const Api* find_api(ApiKey key) {
    const auto* api = std::ranges::find(APIS, key, &Api::key);
    return api == APIS.end() ? nullptr : api;
}

}  // namespace mortar::kafka
