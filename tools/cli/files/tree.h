// The trees that the commands on files work with: those of client/trees/, and this machine's.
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

// Of a system call on a user's file. ErrorFromErrno is for servers, to which a full quota is a full disk.
inline ErrorCode CodeOfErrno(int number) { return number == EDQUOT ? ErrorCode::kQuota : ErrorFromErrno(number); }

// The files of this machine.
std::unique_ptr<FileTree> MakeLocalTree();
// Standard input as a file that can be read from its start to its end.
std::unique_ptr<OpenFile> OpenStandardInput();

}  // namespace shoal::cli
