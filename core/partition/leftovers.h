// leftovers: what stands in the data_dir and belongs to nothing in the catalog.
// Shape:    once all of the metadata log is applied, folders under topics/ are compared with the catalog of the start. A topic id
//           that it has given out and holds no more was deleted by a committed mutation, and ids are never reused; a log of the
//           delivery ledger before those in use was ended by one. What a crash or a failing disk left of these goes.
//           Everything else that nobody knows is reported and left alone.
//           An orphan is the opposite of a leftover: the directory of a log that the metadata has not created yet.
// Owns:     nothing.
// Errors:   remove_leftovers: none; what cannot be read or removed is logged, and it returns false if a retry may help.
//           remove_leftover_topic: those of Disk, which it also logs; a directory with unknown files stays, without an error.
//           The others: those of Disk.
// Suspends: all.
// Source:   contract T4, E3, 7 (data_dir).
#pragma once

#include <functional>
#include <set>
#include <string>

#include "core/base/ids.h"
#include "core/env/env.h"
#include "core/meta/metadata_log.h"

namespace mortar {

// Called for the directory of each deleted topic, which the caller then removes with remove_leftover_topic.
using OnLeftover = std::function<void(TopicId)>;
Result<void> remove_leftover_topic(Fiber& fiber, Env& env, TopicId topic_id);

// While the metadata is quarantined nobody can tell what was deleted: then nothing goes.
// at_start: the catalog as this process found it, or a later one whose deletions are all carried out. Only what that one knows
// as deleted goes: all else may still be written to.
bool remove_leftovers(Fiber& fiber, Env& env, const MetadataLog& metadata, const Catalog& at_start,
                      const OnLeftover& on_leftover);

// The logs on disk whose creation is neither in the catalog nor in the tail of the metadata log. This node may have confirmed
// their records: the creation was corrupted, or version 0.1.0 wrote them before it had synced the creation.
// journaled: logs that the journal knows of; they may have no directory yet.
Result<std::set<PartitionKey>> find_orphan_logs(Fiber& fiber, Env& env, const MetadataLog& metadata,
                                                const std::vector<PartitionKey>& journaled = {});

// An added partition can be an orphan in a topic that the metadata knows. Finding it takes a listing of every topic's directory,
// which a start only does if it finds this marker. So a node saves it before it opens an added partition.
Result<void> save_growth_marker(Fiber& fiber, Env& env);

bool is_deleted_log(PartitionKey key, const Catalog& catalog);

// The path of the smallest file of any log whose deletion is committed. NOT_FOUND if there is none.
Result<std::string> find_file_of_deleted_log(Fiber& fiber, Env& env, const MetadataLog& metadata);

}  // namespace mortar
