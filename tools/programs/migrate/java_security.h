// Replaces the Java client's JAAS, trust store and key store properties by those of librdkafka.
// Errors: INVALID_ARGUMENT, which says what to write instead.
#pragma once

#include "tools/programs/migrate/properties.h"

namespace mortar::migrate {

Result<void> translate_java_security(Properties& properties);

}  // namespace mortar::migrate
