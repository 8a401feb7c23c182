// Compares the source's ACLs and users with MortarMQ's.
// Errors: those of Target.
#pragma once

#include "tools/programs/migrate/findings.h"
#include "tools/programs/migrate/migration.h"

namespace mortar::migrate {

// For `check` and `promote`. ACLs and passwords can be added after a promotion, so their lack is a risk only if it would leave the
// applications no login of their own.
Result<void> assess_logins(const Migration& migration, const SourceAccess& access, bool has_target,
                           Findings& findings);

}  // namespace mortar::migrate
