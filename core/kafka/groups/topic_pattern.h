// TopicPattern is a member's subscription by regular expression, with the topics that it matches and that the member may consume.
// Errors: those of Regex; TIMED_OUT if goes_on says no.
#pragma once

#include "core/meta/catalog.h"

namespace mortar::kafka {

struct TopicPattern {
    std::string text;                    // empty: none
    std::set<std::string> matches = {};  // Kafka names

    // Not stored. Topic ids only rise, so each topic is tested once.
    TopicId last_tested = {};
    std::vector<TopicId> found = {};  // whatever the member's rights, which may change

    bool needs_search(const Catalog& catalog) const;
    // Extends `found`. goes_on is asked after each topic, and may suspend.
    Result<void> search(const Catalog& catalog, const std::function<bool()>& goes_on);
    // Derives `matches` from `found`. permissions: null for all.
    void select_matches(const Catalog& catalog, const Permissions* permissions);

    bool operator==(const TopicPattern& other) const {
        return text == other.text && matches == other.matches;
    }
};

}  // namespace mortar::kafka
