// Compares the ACLs of another cluster with this one's, and adds them. The caller must be an administrator.
// Errors:   NOT_AUTHORIZED; those of MetadataLog::propose.
// Suspends: import_acls.
// Durable:  the ACLs of a request that returned OK. After an error, any first part of them may be.
#pragma once

#include "core/meta/metadata_log.h"
#include "core/service/caller.h"
#include "core/wire/import_ops.h"

namespace mortar {

Result<wire::LoginList> list_logins(const Catalog& catalog, Caller& caller);
// Returns the state that each ACL had before.
Result<std::vector<wire::AclState>> import_acls(Fiber& fiber, MetadataLog& metadata, Caller& caller,
                                                const wire::ImportAcls& request);

}  // namespace mortar
