// subjects: what a violation is about, in words (name_of) and for the explanation to look up (about).
// Source:   design 6 (checkers).
#pragma once

#include <cstdint>
#include <string>

#include "sim/base/checker.h"

namespace mortar::sim {

inline std::string name_of(PartitionKey key) {
    return std::to_string(key.topic_id.value) + "/" + std::to_string(key.partition.value);
}
inline std::string name_of(const GroupPartition& where) {
    return where.group + " on " + name_of(where.key);
}

inline std::string name_of(const std::string& group) {
    return group;
}
struct WhoAnswers {};
inline std::string name_of(WhoAnswers) {
    return "the broker";
}
struct InOffice {
    std::size_t broker;
};
inline std::string name_of(InOffice office) {
    return "broker " + std::to_string(office.broker + 1) + " in office";
}

// sequence 0: no single record.
inline Subject about(PartitionKey key, std::uint64_t sequence = 0) {
    return {key, sequence, {}};
}
inline Subject about(const GroupPartition& where, std::uint64_t sequence = 0) {
    return {where.key, sequence, where.group};
}
inline Subject about(const std::string& group, std::uint64_t = 0) {
    return {{}, 0, group};
}
inline Subject about(WhoAnswers, std::uint64_t) {
    return {};
}
inline Subject about(InOffice, std::uint64_t) {
    return {};
}
// The partition is known only when the client asked for it.
inline Subject about(const PubRequest& request, const wire::PubResult& result) {
    if (request.asked.partition == ANY_PARTITION) return {};
    return about(request.asked, result.sequence.value);
}

}  // namespace mortar::sim
