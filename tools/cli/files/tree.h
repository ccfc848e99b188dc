// The FileTree types that the file commands use: those of client/trees/, and one for local files.
#pragma once

#include <cerrno>

#include "client/trees/tree.h"

namespace shoal::cli {

using client::TreePath;
using trees::FileTree;
using trees::FindSpot;
using trees::IsAboutPath;
using trees::IsName;
using trees::NameOf;
using trees::Node;
using trees::OpenFile;
using trees::Said;
using trees::Spot;
using trees::Where;
using trees::Why;

// Converts the errno of a system call on a user's file. Unlike ErrorFromErrno, which is meant for servers, it keeps
// EDQUOT distinct from a full disk.
inline ErrorCode CodeOfErrno(int number) { return number == EDQUOT ? ErrorCode::kQuota : ErrorFromErrno(number); }

// Returns a FileTree for this machine's files.
std::unique_ptr<FileTree> MakeLocalTree();
// Returns standard input as an OpenFile that can only be read sequentially.
std::unique_ptr<OpenFile> OpenStandardInput();

}  // namespace shoal::cli
