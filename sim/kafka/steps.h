// The steps of the Kafka model test. A step_ function draws a request, valid or not, predicts the response, compares it, and
// updates the model. A read_back_ function compares all of one kind of state.
#pragma once

#include "sim/base/kafka_codec.h"
#include "sim/kafka/trial.h"

namespace mortar::sim::kafka_wire {

// member_steps.cc
void step_join(Trial& trial);
void step_sync(Trial& trial);
void step_heartbeat(Trial& trial);
void step_leave(Trial& trial);
void step_cooperate(Trial& trial);
// Mostly of a member; else a stale or mistaken one.
MemberClaim draw_claim(Trial& trial);
void leave_group(Trial& trial, Route route, const LeaveGroupRequest& request);
// A member that has lost its rights is expelled.
Code member_error(Trial& trial, Route route, const MemberClaim& claim);
// Seldom with another token than the member's own.
Route member_route(Trial& trial, const Api& api, const MemberClaim& claim, int instance_id_since);
// A classic member of a modern group joins, and mostly syncs.
void rejoin_mixed_group(Trial& trial, MemberClaim claim, JoinGroupRequest request,
                        const Topics<std::int32_t>& owned);
void step_settle_classic_group(Trial& trial);

// consumer_steps.cc
void step_enter(Trial& trial);
void step_beat(Trial& trial);
void step_depart(Trial& trial);
void step_acknowledge(Trial& trial);
void step_converge(Trial& trial);
void step_roll_back(Trial& trial);
void step_commit_late(Trial& trial);
void step_describe_modern_groups(Trial& trial);
void read_back_modern_groups(Trial& trial);

// time_steps.cc
void step_wait(Trial& trial);
void step_change_leader(Trial& trial);
// Waits until no deadline is near, and compares the responses that have become due.
void clear_deadlines(Trial& trial);
void pass_time(Trial& trial, Duration duration);
void restart_cluster(Trial& trial);
void find_new_leader(Trial& trial, const BrokerNode* deposed);

// group_steps.cc
void step_find_coordinator(Trial& trial);
void step_describe_groups(Trial& trial);
void step_list_groups(Trial& trial);
void step_delete_groups(Trial& trial);
void read_back_groups(Trial& trial);
std::int32_t group_operations(const ClusterModel& model, std::size_t token,
                              const std::string& name);

// offset_steps.cc
void step_commit(Trial& trial);
void step_fetch_offsets(Trial& trial);
void step_delete_offsets(Trial& trial);
void read_back_offsets(Trial& trial);
void read_offsets_as(Trial& trial, std::size_t token);
void commit_offsets(Trial& trial, Route route, const OffsetCommitRequest& request);

// topic_steps.cc
void step_metadata(Trial& trial);
void step_create_topics(Trial& trial);
void step_create_partitions(Trial& trial);
void step_delete_topics(Trial& trial);
void step_race_for_a_topic(Trial& trial);
void create_missing_topics(Trial& trial);
void read_back_topics(Trial& trial);

// setting_steps.cc
void step_alter_configs(Trial& trial);
void step_alter_configs_incrementally(Trial& trial);
void step_describe_configs(Trial& trial);
void step_alter_configs_at_once(Trial& trial);
void read_back_settings(Trial& trial);
std::vector<ConfigChange> draw_settings(Trial& trial);
bool are_valid(const std::vector<ConfigChange>& settings);
std::map<std::string, std::string> as_map(const std::vector<ConfigChange>& settings);

// record_steps.cc
void step_produce(Trial& trial);
void step_list_offsets(Trial& trial);
void step_find_epoch_ends(Trial& trial);
void step_delete_records(Trial& trial);
void read_back_positions(Trial& trial);
void read_back_position(Trial& trial, const std::vector<TopicPartition>& partitions,
                        std::int64_t time);
std::int64_t leader_time(const Trial& trial);
void produce_to(Trial& trial, Route route, const std::vector<TopicPartition>& partitions);
// Mostly none or the current one.
std::int32_t draw_leader_epoch(Trial& trial);
// The error of a request to a partition's leader, whatever it asks.
Code leader_error(const Trial& trial, const Api& api, Route route, Need need,
                  const TopicPartition& partition, std::int32_t leader_epoch = -1);

// fetch_steps.cc
void step_fetch(Trial& trial);
void step_long_poll(Trial& trial);
void step_fetch_session(Trial& trial);
void read_back_records(Trial& trial);

// cluster_steps.cc
void step_inspect_cluster(Trial& trial);
void step_init_producer(Trial& trial);
void step_replace_token(Trial& trial);
void add_tokens(Trial& trial);
void check_api_versions(Trial& trial);

// acl_steps.cc
void step_create_acls(Trial& trial);
void step_delete_acls(Trial& trial);
void step_describe_acls(Trial& trial);
void step_replace_acls(Trial& trial);
void step_describe_broker(Trial& trial);
void step_deny_a_waiting_fetch(Trial& trial);
void read_back_acls(Trial& trial);

// user_steps.cc
void step_alter_users(Trial& trial);
void step_describe_users(Trial& trial);
void step_log_in(Trial& trial);
void step_revoke_password(Trial& trial);
void add_users(Trial& trial);
void read_back_users(Trial& trial);

// revocation_steps.cc
// After a change of the tokens or ACLs, and before any other request about a group.
void follow_rights_change(Trial& trial);
// The model does not follow it, so it ends a trial.
void revoke_during_requests(Trial& trial);

// rights_trial.cc
void run_rights_trial(Trial& trial);

// share_trial.cc
// The model does not follow it, so it ends a trial.
void run_share_trial(Trial& trial);

// native_steps.cc
void step_purge(Trial& trial);
void step_operate_on_group(Trial& trial);
void describe_lag(Trial& trial, std::size_t token, const std::string& name);
void share_a_topic_with_native_clients(Trial& trial);

// idle_steps.cc
void leave_groups_idle(Trial& trial);
void let_groups_expire(Trial& trial);
// Needs a trial without groups or added tokens.
void ask_about_idle_workers(Trial& trial);

}  // namespace mortar::sim::kafka_wire
