#include "core/kafka/server/handlers.h"

namespace mortar::kafka {
namespace {

// Login serves these.
template <class Asked>
constexpr bool IS_LOGIN_REQUEST =
    std::is_same_v<Asked, ApiVersionsRequest> || std::is_same_v<Asked, SaslHandshakeRequest> ||
    std::is_same_v<Asked, SaslAuthenticateRequest>;

template <class Asked, class Answer>
void serve_as(Call& call, const Request& request) {
    if constexpr (std::is_same_v<Asked, ProduceRequest>) {
        call.response->set_later(serve(call, request.as<Asked>()));
    } else if constexpr (IS_LOGIN_REQUEST<Asked>) {
        MORTAR_UNREACHABLE();
    } else {
        Answer answer = serve(call, request.as<Asked>());
        call.response->set(&answer);
    }
}

}  // namespace

void dispatch(Call& call, const Request& request) {
    switch (request.api->key) {
#define MORTAR_KAFKA_API(name, key, ...) \
    case ApiKey::key:                    \
        return serve_as<name##Request, name##Response>(call, request);
#include "core/kafka/protocol/apis.def"
#undef MORTAR_KAFKA_API
    }
    MORTAR_UNREACHABLE();
}

}  // namespace mortar::kafka
