#include "tools/cli/files/stream.h"

#include <fmt/format.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>

#include "client/trees/same_file.h"
#include "common/base/limits.h"
#include "tools/cli/files/file_command.h"

namespace shoal::cli {

Status WriteAll(int descriptor, const Buffer& data) {
  for (size_t done = 0; done < data.size();) {
    const ssize_t n = write(descriptor, data.data() + done, data.size() - done);
    if (n < 0 && errno == EINTR) continue;
    if (n < 0) return Fail(CodeOfErrno(errno), fmt::format("write error: {}", std::strerror(errno)));
    done += static_cast<size_t>(n);
  }
  return {};
}

Status WriteOut(FileTree& tree, Node node, int descriptor) {
  const std::string shown = tree.Shown(node);
  const auto failed = [&](const Error& error) { return Fail(error.code, fmt::format("{}: {}", shown, Why(error))); };
  Result<std::unique_ptr<OpenFile>> file = tree.Open(node);
  if (!file) return failed(file.error());
  if (node.attr.size > 0 && IsOutput(tree, node, descriptor))
    return Fail(ErrorCode::kInvalidArgument, shown + ": input file is output file");
  for (uint64_t offset = 0;;) {
    Result<Buffer> data = (*file)->Read(offset, kMaxIo);
    if (!data) return failed(data.error());
    if (data->empty()) return {};
    offset += data->size();
    TRY(WriteAll(descriptor, *data));
  }
}

bool IsOutput(FileTree& tree, const Node& node, int descriptor) {
  const std::unique_ptr<FileTree> local = MakeLocalTree();
  const Result<Node> out = local->Find(fmt::format("/proc/self/fd/{}", descriptor), true);
  return out && out->IsFile() && SameFile(tree, node, *local, *out);
}

Status WriteInputOut(int descriptor) {
  for (;;) {
    Buffer data = Buffer::Allocate(kMaxIo);
    const ssize_t n = read(STDIN_FILENO, data.mutable_data(), data.size());
    if (n < 0 && errno == EINTR) continue;
    if (n < 0) return Fail(CodeOfErrno(errno), fmt::format("-: {}", std::strerror(errno)));
    if (n == 0) return {};
    TRY(WriteAll(descriptor, data.Slice(0, static_cast<size_t>(n))));
  }
}

}  // namespace shoal::cli
