// Prints journal files and the manifest. The rules for corruption are those of core/log/journal_recovery.h.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "core/log/journal_table.h"
#include "tools/programs/dump/verdict.h"

namespace mortar::dump {

// With its records. The next file, if it is in the same directory, says where this one ends.
Dumped dump_journal_file(ByteSpan bytes, const std::string& path);
Dumped dump_manifest(ByteSpan bytes, const std::string& path);

struct JournalContents {
    // By the owner of a section.
    struct Source {
        std::string path;
        ByteSpan bytes;
    };
    std::map<const void*, Source> sources;
    JournalTable::Entries logs;
};
// The manifest and the files in use. Their records are not printed but left in `contents`.
Dumped dump_journal(const std::string& directory, JournalContents& contents);

}  // namespace mortar::dump
