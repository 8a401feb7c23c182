// Lets a program record a failed assertion before the process aborts.
#pragma once

namespace mortar {

// Called on the failing thread. Both strings are static. May be null.
using AssertHook = void (*)(const char* expression, const char* file, int line);
void set_assert_hook(AssertHook hook);

}  // namespace mortar
