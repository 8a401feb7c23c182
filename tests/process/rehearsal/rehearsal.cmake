# The rehearsal itself measures pauses, so it runs in tools/nightly.
add_test(NAME process.rehearsal_audit COMMAND python3 -B ${PROCESS_DIR}/rehearsal/audit_test.py)
