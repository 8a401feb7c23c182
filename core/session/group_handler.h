// Translates GROUP for the directory of groups, and returns the result of its OK.
// Errors: those of GroupDirectory; QUOTA_EXCEEDED for a result that no frame can hold.
#pragma once

#include "core/service/group_directory.h"
#include "core/wire/queries.h"

namespace mortar {

Result<ByteVector> serve_group_request(Fiber& fiber, GroupDirectory& groups, Caller& caller,
                                       const wire::GroupRequest& request);

}  // namespace mortar
