// What the classes of compaction share during one term of a leader.
#pragma once

#include "core/compact/compaction_options.h"
#include "core/compact/compaction_status.h"
#include "core/read/topic_view.h"

namespace mortar {

class ProducePace;
class Publisher;
class StoredReader;

struct CompactionParts {
    Env& env;
    MetadataLog& metadata;
    PartitionTable& partitions;
    Publisher& publisher;
    const ProducePace& produce_pace;
    StoredReader& reader;
    const TopicView& view;
    std::function<bool()> is_writable;
    CompactionOptions options;
    CompactionStats stats = {};

    // UNKNOWN_TOPIC also if its compaction is off.
    Result<const Topic*> find_compacted(TopicId topic_id) const {
        const Topic* topic = MORTAR_TRY(view.find(topic_id));
        if (!topic->cleanup.compacts)
            return make_error(ErrorCode::UNKNOWN_TOPIC, "compaction was turned off");
        return topic;
    }
    Result<TopicView::Range> companion_range(PartitionKey source) const {
        const Topic* topic = MORTAR_TRY(find_compacted(source.topic_id));
        return view.range_of({topic->compaction.companion, source.partition});
    }
};

}  // namespace mortar
