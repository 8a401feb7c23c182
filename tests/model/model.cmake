# The model of lease, election and commit: sound as it is, and broken without any one of its guards.
set(MODEL_CHECK ${CMAKE_SOURCE_DIR}/tests/model/check_model.sh ${CMAKE_SOURCE_DIR}/tests/model/replication.pml)
function(add_model_test name)
  add_test(NAME model.${name} COMMAND ${MODEL_CHECK} ${ARGN})
  set_tests_properties(model.${name} PROPERTIES SKIP_RETURN_CODE 77 TIMEOUT 300)
endfunction()

add_model_test(holds)
# No two leaders in an epoch.
add_model_test(vote_once_is_needed NO_VOTE_ONCE leader_of)
add_model_test(promise_on_disk_is_needed NO_PROMISE_ON_DISK leader_of)
# No two valid leases at once.
add_model_test(vote_outside_lease_is_needed NO_VOTE_OUTSIDE_LEASE held_ticks)
add_model_test(restart_wait_is_needed NO_RESTART_WAIT held_ticks)
add_model_test(margin_is_needed NO_MARGIN held_ticks)
add_model_test(sent_time_is_needed NO_SENT_TIME held_ticks)
add_model_test(release_stop_is_needed NO_RELEASE_STOP held_ticks)
# Committed is never lost.
add_model_test(fence_is_needed NO_FENCE committed)
add_model_test(installed_first_is_needed NO_INSTALLED_FIRST committed)
add_model_test(majority_is_needed NO_MAJORITY committed)

# The model of the metadata log and a log that it creates. OPTIONS is a list of the model's bounds and options.
function(add_creation_test name options)
  list(TRANSFORM options PREPEND -D)
  add_test(NAME model.creation.${name} COMMAND
    ${CMAKE_SOURCE_DIR}/tests/model/check_model.sh ${options} ${CMAKE_SOURCE_DIR}/tests/model/creation.pml ${ARGN})
  set_tests_properties(model.creation.${name} PROPERTIES SKIP_RETURN_CODE 77 TIMEOUT 300)
endfunction()

add_creation_test(holds "")
add_creation_test(holds_over_three_epochs "EPOCHS=3;PARTITION_RECORDS=1")
add_creation_test(holds_after_upgrade "UPGRADE;PARTITION_RECORDS=1")
# Release 0.1.0 loses a record by a crash alone. Syncing the creation first still loses one when the creation is corrupted.
add_creation_test(unsynced_creation_loses_a_record "ONLY_LOSS;CORRUPTIONS=0;NO_ORPHAN_VOTE" NO_CREATION_FIRST keeps_acknowledged)
add_creation_test(corrupt_creation_loses_a_record ONLY_LOSS NO_ORPHAN_VOTE keeps_acknowledged)
add_creation_test(orphan_vote_is_needed "" NO_ORPHAN_VOTE names_confirmed)
add_creation_test(orphan_vote_is_needed_after_upgrade "ONLY_LOSS;CORRUPTIONS=0;UPGRADE" NO_ORPHAN_VOTE keeps_acknowledged)
add_creation_test(orphan_unread_is_needed "UPGRADE;PARTITION_RECORDS=1" NO_ORPHAN_UNREAD keeps_acknowledged)
# These two guards keep elections going; no record depends on them.
add_creation_test(creation_first_is_needed CORRUPTIONS=0 NO_CREATION_FIRST elects_at_once)
add_creation_test(holds_records_without_creation_first "ONLY_LOSS;NO_CREATION_FIRST;PARTITION_RECORDS=1")
add_creation_test(open_orphans_is_needed "CORRUPTIONS=0;UPGRADE" NO_OPEN_ORPHANS elects_at_once)
