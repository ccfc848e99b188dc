// RemoteTree: the files of a cluster, without a mount.
#pragma once

#include <memory>
#include <string>

#include "client/api/shared.h"
#include "client/trees/tree.h"

namespace shoal::trees {

// A client of one cluster. Calls wait for servers that are away, until its timeout.
class RemoteTree : public FileTree {
 public:
  // `prefix`: see Prefix.
  RemoteTree(std::shared_ptr<api_internal::Shared> shared, std::string prefix)
      : prefix_(std::move(prefix)), shared_(std::move(shared)) {}

  const client::Cred& Caller() const override { return shared_->cred; }
  std::string Id() const override { return shared_->link->cluster_uuid; }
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
  Status RemoveXattr(const Node& node, const std::string& name) override;

 private:
  // Runs a task of the engine and waits for it.
  template <typename T>
  T Run(Task<T> task) {
    return shared_->Run(std::move(task));
  }

  const std::string prefix_;
  const std::shared_ptr<api_internal::Shared> shared_;
};

}  // namespace shoal::trees
