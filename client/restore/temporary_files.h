// Which names in the trash were a program's own temporary files. A journal or lock that comes back does harm: SQLite
// rolls committed rows back, and git refuses to work.
//
// The name alone can't tell, since `rm -r` may have taken a journal that is still needed. So it counts who removed it
// (pb::Remover). What a process removed without having written anything, or after listing its directory, is never
// temporary. No errors.
#pragma once

#include "client/restore/undelete_plan.h"

namespace shoal::api_internal {

// Sets TrashedName::temporary.
void MarkTemporary(std::vector<TrashedName>& trash, const UndeleteOptions& options);

// Whether the path leads through the directory in which git or its like keeps its state, such as an unfinished merge.
bool IsInRepository(std::string_view path);

// The path up to the first such directory, with a "/" at its end; empty: there is none.
std::string_view RepositoryOf(std::string_view path);

// The database to which a journal of this name belongs; empty: it is none.
std::string_view DatabaseOf(std::string_view name);

}  // namespace shoal::api_internal
