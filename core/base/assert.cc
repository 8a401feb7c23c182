#include "core/base/assert.h"

#include <cstdio>
#include <cstdlib>
#include <utility>

#include "core/base/alarm.h"
#include "core/base/assert_hook.h"
#include "core/base/work.h"

namespace mortar {
namespace {
AssertContext g_context = nullptr;
AssertHook g_assert_hook = nullptr;
SometimesHook g_sometimes = nullptr;
AlarmHook g_alarm = nullptr;
WorkCounts* g_work = nullptr;
}  // namespace

void set_assert_context(AssertContext context) {
    g_context = context;
}

void set_assert_hook(AssertHook hook) {
    g_assert_hook = hook;
}

void assert_failed(const char* expression, const char* file, int line) {
    if (g_assert_hook != nullptr) g_assert_hook(expression, file, line);
    char text[256] = "";
    if (g_context != nullptr) g_context(text, sizeof text);
    std::fprintf(stderr, "MORTAR_ASSERT failed: %s at %s:%d %s\n", expression, file, line, text);
    std::abort();
}

void set_sometimes_hook(SometimesHook hook) {
    g_sometimes = hook;
}

void sometimes_seen(const char* name) {
    if (g_sometimes != nullptr) g_sometimes(name);
}

void set_alarm_hook(AlarmHook hook) {
    g_alarm = hook;
}

void alarm_seen(const void* source, Alarm alarm, std::string_view detail) {
    if (g_alarm != nullptr) g_alarm(source, alarm, detail);
}

WorkCounts* set_work_counter(WorkCounts* counter) {
    return std::exchange(g_work, counter);
}

void count_work(std::uint64_t WorkCounts::*kind, std::uint64_t count) {
    if (g_work != nullptr) g_work->*kind += count;
}

}  // namespace mortar
