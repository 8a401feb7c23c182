// The list of rare events and the code that shows them must not part.
#include "sim/base/rare_events.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <map>
#include <regex>
#include <set>
#include <string>

namespace mortar::sim::rare_events_test {
namespace {

std::string text_of(const std::string& path) {
    std::ifstream file(path);
    return {std::istreambuf_iterator<char>(file), {}};
}

// Names that a scenario asks for too.
std::map<std::string, std::string> constants_of(const std::string& path) {
    const std::string text = text_of(MORTAR_SOURCE_DIR "/" + path);
    const std::regex constant(R"re(constexpr const char\* ([A-Z_]+) =\s*"([^"]*)";)re");
    std::map<std::string, std::string> constants;
    for (std::sregex_iterator at(text.begin(), text.end(), constant), end; at != end; ++at)
        constants[(*at)[1]] = (*at)[2];
    return constants;
}

// Name -> the files that use it.
std::map<std::string, std::string> names_in_code() {
    const std::map<std::string, std::string> constants = constants_of("sim/base/run_report.h");
    const std::regex use(R"re(MORTAR_SOMETIMES\(([^;]*?),\s*("([^"]*)"|[A-Z_]+)\);)re");
    std::map<std::string, std::string> names;
    for (const char* folder : {"core", "sim", "nemesis", "io-sim"}) {
        for (const auto& entry : std::filesystem::recursive_directory_iterator(
                 std::string(MORTAR_SOURCE_DIR "/") + folder)) {
            const std::string path = entry.path().string();
            if (!path.ends_with(".cc") && !path.ends_with(".h")) continue;
            const std::string text = text_of(path);
            for (std::sregex_iterator at(text.begin(), text.end(), use), end; at != end; ++at) {
                const std::string word = (*at)[2];
                const std::string name = word[0] == '"' ? (*at)[3].str() : constants.at(word);
                names[name] += path + " ";
            }
        }
    }
    return names;
}

TEST(RareEvents, are_those_of_the_code) {
    const std::map<std::string, std::string> in_code = names_in_code();
    std::set<std::string> listed;
    for (const RareEvent& event : rare_events()) {
        EXPECT_TRUE(listed.insert(event.name).second) << event.name << " is listed twice";
        EXPECT_TRUE(in_code.contains(event.name))
            << event.name << " is in sim/base/rare_events.cc only: take it out, or bring it back";
    }
    for (const auto& [name, files] : in_code)
        EXPECT_TRUE(listed.contains(name))
            << name << " of " << files << "is not in sim/base/rare_events.cc: say what it proves";
}

TEST(RareEvents, are_expected_of_sweeps_in_good_number) {
    const auto& events = rare_events();
    EXPECT_GE(std::count_if(events.begin(), events.end(),
                            [](const RareEvent& event) { return event.is_of_three(); }),
              60);
    EXPECT_GE(std::count_if(events.begin(), events.end(),
                            [](const RareEvent& event) { return event.is_of_one(); }),
              15);
}

}  // namespace
}  // namespace mortar::sim::rare_events_test
