// RemoteTree: the files of a cluster, without a mount.
#pragma once

#include <memory>
#include <string>

#include "client/api/shared.h"
#include "tools/cli/cluster.h"
#include "tools/cli/files/tree.h"

namespace shoal::cli {

// A client of one cluster. Owner: the command. Once it is connected, calls wait for servers that are away as a mount's
// do (kMountTimeout).
class RemoteTree : public FileTree {
 public:
  // `cluster`: HOST[:PORT], or empty: as the settings say. A failure says what to do next, and has exit code 3 when
  // nobody answers.
  static std::expected<std::unique_ptr<RemoteTree>, Failure> Connect(ClientSettings settings,
                                                                     const std::string& cluster,
                                                                     const std::string& verb);

  std::string Id() const override { return id_; }
  std::string Epoch(bool sure) override;
  int64_t Now() override;
  std::string Prefix() const override { return prefix_; }
  Result<Node> Find(const std::string& path, bool follow) override;
  Result<Node> Child(const Node& directory, const std::string& name) override;
  Result<std::vector<Node>> List(const Node& directory) override;
  Result<std::string> Readlink(const Node& link) override;
  Result<std::unique_ptr<OpenFile>> Open(Node& node) override;
  Result<Created> Create(const Node& directory, const std::string& name) override;
  Result<Node> Mkdir(const Node& directory, const std::string& name, uint32_t mode, uint32_t umask) override;
  Result<Node> Symlink(const Node& directory, const std::string& name, const std::string& target) override;
  Result<Node> Mknod(const Node& directory, const std::string& name, const client::Attr& like) override;
  Status Link(const Node& existing, const Node& directory, const std::string& name) override;
  Status Rename(const Node& directory, const std::string& name, const Node& new_directory, const std::string& new_name,
                bool replace) override;
  Status Remove(const Node& directory, const std::string& name, bool is_directory) override;
  Result<std::vector<Left>> RemoveAll(const Node& directory, const std::string& name, const Node& node,
                                      uint64_t* removed) override;
  Result<std::vector<Left>> MoveAcross(const Node& directory, const std::string& name, const Node& new_directory,
                                       const std::string& new_name, bool replace) override;
  std::optional<Counted> CountedBelow(const Node& directory) override;
  Status SetAttr(const Node& node, const client::AttrChange& change) override;
  Result<Xattrs> ReadXattrs(const Node& node) override;
  Status SetXattr(const Node& node, const std::string& name, const std::string& value) override;

 private:
  RemoteTree(const std::string& cluster, std::shared_ptr<api_internal::Shared> shared);
  // Runs a task of the engine and waits for it.
  template <typename T>
  T Run(Task<T> task) {
    return shared_->Run(std::move(task));
  }

  const std::string prefix_;
  std::string id_;
  const std::shared_ptr<api_internal::Shared> shared_;
};

}  // namespace shoal::cli
