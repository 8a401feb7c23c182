// Crashes in the way that its argument names, with the broker's crash log installed.
#include <string_view>
#include <thread>

#include "core/base/assert.h"
#include "tools/programs/mortarmqd/crash_log.h"

namespace {

int* volatile g_nowhere = nullptr;
volatile bool g_go_deeper = true;

int overflow_stack(const volatile char* caller) {
    volatile char frame[1024] = {*caller};
    return g_go_deeper ? overflow_stack(frame) + frame[1] : 0;
}

}  // namespace

int main(int argc, char** argv) {
    mortar::install_crash_log();
    const std::string_view how = argc > 1 ? argv[1] : "";
    MORTAR_ASSERT(how != "assertion");
    if (how == "thread") std::thread([] { *g_nowhere = 1; }).join();
    return how == "overflow" ? overflow_stack("") : 0;
}
