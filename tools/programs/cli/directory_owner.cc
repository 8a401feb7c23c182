#include "tools/programs/cli/directory_owner.h"

#include <grp.h>
#include <sys/stat.h>
#include <unistd.h>

namespace mortar::cli {

bool become_owner_of(const std::string& directory) {
    struct stat status {};
    if (::geteuid() != 0 || ::stat(directory.c_str(), &status) != 0 || status.st_uid == 0)
        return true;
    return ::setgroups(0, nullptr) == 0 && ::setgid(status.st_gid) == 0 &&
           ::setuid(status.st_uid) == 0;
}

}  // namespace mortar::cli
