// The messages of a connection that is not yet authenticated.
#pragma once

#include "core/kafka/protocol/messages/common.h"

namespace mortar::kafka {

struct ApiVersionsRequest {
    // Whom the client means to reach.
    NullableString cluster_id = {};
    std::int32_t node_id = -1;

    void fields(auto& f) {
        f.ignored("ClientSoftwareName", std::string_view(), since(3));
        f.ignored("ClientSoftwareVersion", std::string_view(), since(3));
        f("ClusterId", cluster_id, since(5));
        f("NodeId", node_id, since(5));
    }
};

struct ApiVersionsResponse {
    struct Served {
        std::int16_t key = 0;
        std::int16_t version_min = 0;
        std::int16_t version_max = 0;
    };
    struct Feature {
        std::string name;
        std::int16_t level_min = 0;
        std::int16_t level_max = 0;
    };
    Code code = Code::NONE;
    std::vector<Served> apis = {};
    std::optional<std::vector<Feature>> supported_features = {};
    std::optional<std::int64_t> features_epoch = {};
    std::optional<std::vector<Feature>> finalized_features = {};

    void fields(auto& f) {
        f("ErrorCode", code);
        f.array("ApiKeys", apis, [&](auto& api) {
            f("ApiKey", api.key);
            f("MinVersion", api.version_min);
            f("MaxVersion", api.version_max);
        });
        f.throttle_time(since(1));
        f.tagged(0, supported_features, since(3), [&](auto& features) {
            f.array("SupportedFeatures", features, [&](auto& feature) {
                f("Name", feature.name);
                f("MinVersion", feature.level_min);
                f("MaxVersion", feature.level_max);
            });
        });
        f.tagged(1, features_epoch, since(3),
                 [&](auto& value) { f("FinalizedFeaturesEpoch", value); });
        f.tagged(2, finalized_features, since(3), [&](auto& features) {
            f.array("FinalizedFeatures", features, [&](auto& feature) {
                f("Name", feature.name);
                f("MaxVersionLevel", feature.level_max);
                f("MinVersionLevel", feature.level_min);
            });
        });
    }
};

struct SaslHandshakeRequest {
    std::string_view mechanism;

    void fields(auto& f) { f("Mechanism", mechanism); }
};

struct SaslHandshakeResponse {
    Code code = Code::NONE;
    std::vector<std::string> mechanisms = {};

    void fields(auto& f) {
        f("ErrorCode", code);
        f("Mechanisms", mechanisms);
    }
};

struct SaslAuthenticateRequest {
    ByteSpan message;

    void fields(auto& f) { f("AuthBytes", message); }
};

struct SaslAuthenticateResponse {
    Status status;
    ByteVector message = {};
    std::int64_t session_lifetime_ms = 0;  // 0: unlimited

    void fields(auto& f) {
        f.status(status);
        f("AuthBytes", message);
        f("SessionLifetimeMs", session_lifetime_ms, since(1));
    }
};

}  // namespace mortar::kafka
