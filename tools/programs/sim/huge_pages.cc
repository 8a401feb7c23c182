// Asks mimalloc for huge pages, because runs spread their accesses over a large heap. Without them it uses ordinary ones.
#include <mimalloc.h>

namespace {

void request_huge_pages() {
    mi_option_set_default(mi_option_large_os_pages, 1);
}

// Before the constructors of shared libraries, whose first allocation maps most of the heap that a run needs.
[[gnu::used, gnu::section(".preinit_array")]] void (*const AT_START)() = request_huge_pages;

}  // namespace
