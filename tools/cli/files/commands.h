// The commands on files that need no mount, each in a file of its own: what `shoal --help` lists under "Files".
#pragma once

#include "tools/cli/command.h"

namespace shoal::cli {

int RunLs(const Arguments& arguments);
int RunCat(const Arguments& arguments);
int RunCp(const Arguments& arguments);
int RunMv(const Arguments& arguments);
int RunRm(const Arguments& arguments);
int RunMkdir(const Arguments& arguments);
int RunDu(const Arguments& arguments);
int RunFind(const Arguments& arguments);
int RunTail(const Arguments& arguments);

// These walk through a mount.
int RunCacheWarm(const Arguments& arguments);
int RunCacheShow(const Arguments& arguments);
int RunCacheDrop(const Arguments& arguments);

}  // namespace shoal::cli
