// The file commands that work without a mount, listed under "Files" in `shoal --help`. Each has its own source file.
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

// Unlike the commands above, the `shoal cache` commands need a mount.
int RunCacheWarm(const Arguments& arguments);
int RunCacheShow(const Arguments& arguments);
int RunCacheDrop(const Arguments& arguments);

}  // namespace shoal::cli
