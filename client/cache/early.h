// AsyncOperations: asynchronous metadata operations, which the client answers before the metaserver has executed them.
#pragma once

#include <sys/stat.h>

#include <optional>
#include <string>

#include "client/cache/early_calls.h"
#include "client/cache/name_changes.h"
#include "client/cache/spare_chunks.h"

namespace shoal::client {

// No other client can read or change an inode on which this client has the exclusive lease, so this client can predict
// the outcome of an operation on it. This class answers the caller at once, and sends the request to the metaserver in
// the background (Session::MayCallEarly).
//
// Each operation returns nullopt or false, and leaves `request` unchanged, if the caller must ask the metaserver and
// wait instead. No method returns an error: an operation is done here only if it is predicted to succeed. Owned by
// EngineImpl, and used only on its event loop.
class AsyncOperations {
 public:
  AsyncOperations(Core& core, OpenFiles& opens, LeaseKeeper& leases, NameChanges& names, SpareChunks& spares)
      : core_(core), opens_(opens), names_(names), spares_(spares), calls_(core, leases) {}

  EarlyCalls& calls() { return calls_; }

  std::optional<Opened> Create(const Cred& cred, pb::CreateRequest& request, int flags);
  std::optional<Attr> Mkdir(const Cred& cred, pb::MkdirRequest& request);
  std::optional<Attr> Symlink(const Cred& cred, pb::SymlinkRequest& request);
  // Removes a name. `method` is UNLINK or RMDIR.
  std::optional<Attr> Remove(const Cred& cred, pb::Method method, pb::UnlinkRequest& request);
  std::optional<Attr> Link(const Cred& cred, pb::LinkRequest& request);
  // Renames a non-directory, either to an unused name or over another non-directory.
  std::optional<Engine::Renamed> Rename(const Cred& cred, pb::RenameRequest& request);
  // Changes mode, owner and times. Returns nullopt for a change of size.
  std::optional<Attr> SetAttr(const Cred& cred, pb::SetAttrRequest& request);
  // SetXattr and RemoveXattr handle only ACLs and small user.* attributes. They return false if the caller must ask the
  // metaserver instead.
  bool SetXattr(const Cred& cred, pb::SetXattrRequest& request);
  bool RemoveXattr(const Cred& cred, pb::RemoveXattrRequest& request);
  std::optional<Opened> Open(const Cred& cred, InodeId inode, int flags);

 private:
  static constexpr uint32_t kSpecialBits = S_ISUID | S_ISGID | S_ISVTX;
  bool IsPossible(const Cred& cred) const {
    return core_.may_write && core_.gate.admits() && !core_.stopping && core_.session.MayCallEarly() &&
           !core_.session.IsSquashed(cred);
  }
  const Attr* OwnDirectory(const Cred& cred, InodeId id) const;
  const Attr* MayMake(const Cred& cred, InodeId parent, const std::string& name, uint32_t mode) const;
  const Attr* OwnVictim(const Cred& cred, const Attr& directory, const std::string& name,
                        bool behind_commit = false) const;
  const Attr* OwnInode(const Cred& cred, InodeId id) const;
  template <typename Request>
  bool ChangeXattr(const Cred& cred, pb::Method method, Request& request, std::optional<std::string_view> value,
                   uint32_t flags);
  InodeId NumberForNew(const Cred& cred, const Attr& directory);
  // Adds a new inode and its name to the client's cache. Returns the attributes of the inode and of its updated
  // directory, or an empty vector if the metaserver must be asked instead.
  std::vector<Attr> Make(const Cred& cred, InodeId parent, const std::string& name, uint32_t mode, uint32_t umask,
                         uint64_t link_size = 0);
  void ChangedTo(const Attr& attr);
  Task<void> TellCreate(StatePtr state, pb::CreateRequest request, Cred cred, std::vector<Attr> foreseen);

  Core& core_;
  OpenFiles& opens_;
  NameChanges& names_;
  SpareChunks& spares_;
  EarlyCalls calls_;
};

}  // namespace shoal::client
