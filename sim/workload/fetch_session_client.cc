#include "sim/workload/fetch_session_client.h"

#include "core/base/assert.h"

namespace mortar::sim {

kafka_wire::FetchRequest FetchSessionClient::shorten(kafka_wire::FetchRequest request) {
    auto before = std::exchange(known_, {});
    if (id_ == 0) before.clear();
    for (const auto& topic : std::exchange(request.topics, {})) {
        for (const kafka_wire::FetchRequest::Partition& partition : topic.partitions) {
            const KafkaPartition key{topic.name, partition.index};
            known_[key] = {partition.offset, partition.bytes_max};
            const auto old = before.extract(key);
            if (!old || old.mapped() != known_[key])
                kafka_wire::add_partition(request.topics, topic.name, partition);
        }
    }
    for (const auto& [key, wanted] : before)
        kafka_wire::add_partition(request.forgotten, key.first, key.second);
    request.session_id = id_;
    request.session_epoch = epoch_;
    return request;
}

bool FetchSessionClient::on_response(const kafka_wire::FetchResponse& response) {
    MORTAR_SOMETIMES(epoch_ > 0 && response.code == kafka_wire::NO_ERROR,
                     "kafka: an incremental fetch is answered");
    id_ = response.code == kafka_wire::NO_ERROR ? response.session_id : 0;
    epoch_ = id_ == 0 ? 0 : epoch_ + 1;
    return !is_lost(response);
}

}  // namespace mortar::sim
