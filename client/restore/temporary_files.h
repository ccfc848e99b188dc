// Decides which names in the trash were a program's own temporary files, so that undelete can skip them. Restoring a
// journal or lock file does harm: SQLite rolls committed rows back, and git refuses to work.
//
// The name alone is not enough, since `rm -r` may have removed a journal that is still needed. So the decision also
// uses what is recorded about the removing process (pb::Remover). A name is normally not temporary if that process had
// written nothing, or had listed the directory first. These functions can't fail.
#pragma once

#include "client/restore/undelete_plan.h"

namespace shoal::api_internal {

// Sets `temporary` on the entries of `trash` that were a program's temporary files, or are outdated database journals.
void MarkTemporary(std::vector<TrashedName>& trash, const UndeleteOptions& options);

// Returns whether `path` leads through a directory whose name ends in .git, .hg or .svn. Such a directory holds state
// such as an unfinished merge.
bool IsInRepository(std::string_view path);

// Returns `path` up to its first directory whose name ends in .git, .hg or .svn, including the "/" after it. Returns an
// empty string if there is none.
std::string_view RepositoryOf(std::string_view path);

// Returns the name of the database whose journal is called `name` ("x" for "x-wal"), or an empty string if `name` is
// not a journal's name.
std::string_view DatabaseOf(std::string_view name);

}  // namespace shoal::api_internal
