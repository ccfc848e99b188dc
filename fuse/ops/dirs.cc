// Directories: opendir, readdir, readdirplus, releasedir, fsyncdir.
//
// The kernel asks for about 4 KiB of a listing at a time; a page of a thousand entries is fetched and answers many of
// those. A name stays in a page although it was removed meanwhile (POSIX allows that), but attributes are given only
// while they are true: see Freshness. The offset of an entry is its cookie, for ever the same, so a reader can come
// back to it after any changes.
#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>
#include <cerrno>

#include "fuse/fs/convert.h"
#include "fuse/ops/ops.h"

namespace shoal::fuse {
namespace {

constexpr uint32_t kPageEntries = 1024;
constexpr uint32_t kPageBytes = 512 << 10;
constexpr uint64_t kDotCookie = 1;
constexpr uint64_t kDotDotCookie = 2;

// Nobody has changed the directory since the page came.
bool IsTrue(MountFs& fs, InodeId directory, const FetchedPage& fetched) {
  return fetched.named && fs.engine().HeldSince(directory, fetched.leases) && fs.engine().MayShareNames(directory) &&
         fs.freshness().UnchangedSince(directory, fetched.freshness);
}

bool HasTrueAttr(MountFs& fs, const FetchedPage& fetched, const client::DirEntry& entry) {
  return entry.attr.leased && fs.freshness().UnchangedSince(entry.inode, fetched.freshness) &&
         fs.engine().HeldSince(entry.inode, fetched.leases);
}

// Each entry whose attributes have changed may cost a look-up; many cost more than a new page. A new page would still
// lack the attributes of a file that another client has kept to itself.
bool SavesLookups(MountFs& fs, const FetchedPage& fetched) {
  constexpr int kFew = 32;
  const auto changed = [&](const client::DirEntry& entry) {
    if (entry.attr.leased) return !HasTrueAttr(fs, fetched, entry);
    return fs.engine().HeldSince(entry.inode, fs.engine().LeaseClock());
  };
  return std::ranges::count_if(fetched.page.entries, changed) <= kFew;
}

// A removed directory reads as empty. One of a deleted snapshot must not, or a backup would silently lack its files.
bool MeansRemoved(const MountFs& fs, InodeId directory, const Error& error) {
  return error.code == ErrorCode::kStale && fs.IsLive(directory);
}

// Others may remove it while it is open here, and its attributes stay: so it is opened like a file.
Op Opendir(MountFs& fs, Call call, uint64_t node, fuse_file_info info) {
  call.Arm();
  auto opened = co_await fs.engine().Open(call.cred(), fs.InodeOf(node), O_RDONLY | (info.flags & O_DIRECTORY));
  if (!opened && !MeansRemoved(fs, fs.InodeOf(node), opened.error())) {  // it may be a working directory
    call.Fail(opened.error());
    co_return;
  }
  DirHandle* dir = fs.AddDir(info.fh, node, opened ? std::move(opened->handle) : nullptr);
  if (!call.Open(&info)) fs.RemoveDir(dir);
}

// There are no names in a removed directory, not even "." (iterate_dir() in Linux's fs/readdir.c).
Task<bool> IsRemoved(MountFs& fs, const client::Cred& cred, InodeId directory, const Result<client::DirPage>& page) {
  if (!page) co_return MeansRemoved(fs, directory, page.error());
  if (!page->end || !page->entries.empty()) co_return false;
  const Result<client::Attr> attr = co_await fs.engine().GetAttr(cred, directory);
  co_return attr && attr->nlink == 0;
}

Task<Status> Fetch(MountFs& fs, CredPtr cred, DirHandle* dir, uint64_t cookie, bool with_attr) {
  const uint64_t from = cookie <= kDotDotCookie ? 0 : cookie;
  if (ListingCache::Page kept = fs.listings().Find(dir->inode, from)) {
    if (kept->with_attr >= with_attr && IsTrue(fs, dir->inode, *kept) && (!with_attr || SavesLookups(fs, *kept))) {
      dir->fetched = std::move(kept);
      co_return Status();
    }
  }
  if (!fs.engine().MayShareNames(dir->inode)) (void)co_await fs.engine().GetAttr(*cred, dir->inode);
  auto fetched = std::make_shared<FetchedPage>();
  fetched->from = from;
  fetched->freshness = fs.freshness().Now();
  fetched->with_attr = with_attr;
  const NameLease lease(fs, dir->inode);
  auto page = co_await fs.engine().ReadDir(*cred, dir->inode, from, kPageEntries, kPageBytes, with_attr);
  const bool removed = co_await IsRemoved(fs, *cred, dir->inode, page);
  if (removed) co_return shoal::Fail(ErrorCode::kNotFound);
  if (!page) co_return shoal::Fail(std::move(page).error());
  fetched->page = std::move(*page);
  fetched->leases = fs.engine().LeaseClock();
  fetched->named = lease.Holds();
  dir->fetched = fetched;
  if (fetched->named) fs.listings().Keep(dir->inode, dir->fetched);
  co_return Status();
}

// What is told of an entry: all, or, when its attributes or its name may be old, only its number and type.
fuse_entry_param PlusEntry(MountFs& fs, const DirHandle& dir, const FetchedPage& fetched, const client::DirEntry& entry,
                           bool page_fresh, uint32_t thread) {
  if (page_fresh && HasTrueAttr(fs, fetched, entry) && fs.files().MayList(entry.attr)) {
    if (!S_ISDIR(entry.attr.mode) || fs.caches().moves().PlacedNow(fs.NodeOf(entry.inode), dir.node, entry.name)) {
      const bool named = !fs.nodes().Several(dir.inode);
      return ToEntry(fs, entry.attr,
                     named ? fs.caches().MayCache(dir.inode, entry.name, entry.inode, thread, true) : Duration());
    }
  }
  fuse_entry_param bare{};
  bare.attr.st_ino = fs.ShownNumber(entry.inode);
  bare.attr.st_mode = entry.type;
  return bare;
}

bool PackDots(const MountFs& fs, const DirHandle& dir, uint64_t cookie, bool plus, DirPacker& packer) {
  auto add = [&](const char* name, InodeId inode, uint64_t next) {
    if (!plus) return packer.Add(name, fs.ShownNumber(inode), S_IFDIR, next);
    fuse_entry_param entry{};
    entry.attr.st_ino = fs.ShownNumber(inode);
    entry.attr.st_mode = S_IFDIR;
    return packer.AddPlus(name, entry, next);
  };
  if (cookie < kDotCookie && !add(".", dir.inode, kDotCookie)) return false;
  InodeId parent = dir.fetched->page.parent;
  return cookie >= kDotDotCookie || add("..", parent ? parent : dir.inode, kDotDotCookie);
}

// Adds entries from `first` on, as far as there is room; gives the numbers that the answer tells.
std::vector<uint64_t> PackPage(MountFs& fs, const DirHandle& dir, size_t first, bool plus, uint32_t thread,
                               DirPacker& packer) {
  std::vector<uint64_t> told;
  const FetchedPage& fetched = *dir.fetched;
  bool fresh = fetched.with_attr && IsTrue(fs, dir.inode, fetched);
  for (size_t i = first; i < fetched.page.entries.size(); ++i) {
    const client::DirEntry& entry = fetched.page.entries[i];
    if (plus) {
      const fuse_entry_param all = PlusEntry(fs, dir, fetched, entry, fresh, thread);
      if (!packer.AddPlus(entry.name.c_str(), all, entry.cookie)) break;
      if (!all.ino) continue;
      told.push_back(all.ino);
      fs.files().Told(entry.attr, 0, false);
      fs.names().Told({dir.node, entry.name}, &entry.attr);
      fs.files().FoundIn(entry.inode, dir.inode);
      fs.databases().Named(dir.inode, entry.name, entry.inode);
    } else if (!packer.Add(entry.name.c_str(), fs.ShownNumber(entry.inode), entry.type, entry.cookie)) {
      break;
    }
  }
  return told;
}

Op Readdir(MountFs& fs, Call call, DirHandle* dir, size_t size, uint64_t cookie, bool plus) {
  Using<DirHandle> use(fs, dir);
  call.Arm();
  CredPtr cred = call.cred_ptr();
  if (cookie == 0) dir->fetched.reset();  // from the start, or rewound: what is there now
  std::optional<size_t> first;
  if (dir->fetched) first = dir->fetched->Find(std::max(cookie, kDotDotCookie));
  if (!first) {
    Status status = co_await Fetch(fs, cred, dir, cookie, plus);
    if (!status) {
      call.Fail(status.error());
      co_return;
    }
    first = dir->fetched->Find(std::max(cookie, kDotDotCookie));
  }
  if (!first) {  // a page with nothing in it that isn't the end
    call.Error(EIO);
    co_return;
  }
  DirPacker packer(fs.scratch(), std::min(size, MountFs::kScratch));
  // No suspension from here to the answer: others use the scratch memory too.
  std::vector<uint64_t> told;
  if (PackDots(fs, *dir, cookie, plus, packer)) told = PackPage(fs, *dir, *first, plus, call.thread(), packer);
  for (uint64_t node : told) fs.nodes().Told(node);
  if (call.Bytes(fs.scratch(), packer.used())) co_return;
  for (uint64_t node : told) fs.names().Forget(node, 1);
}

Op Fsyncdir(MountFs& fs, Call call, InodeId inode) {
  call.Arm();
  Status status = co_await fs.engine().FsyncDir(call.cred(), inode);
  // It was removed: that is durable with whatever was done before this.
  if (!status && status.error().code == ErrorCode::kStale)
    status = co_await fs.engine().FsyncDir(call.cred(), fs.root());
  call.Answer(status);
}

}  // namespace

void OpendirHandler(fuse_req_t req, fuse_ino_t node, fuse_file_info* info) {
  MountFs& fs = FsOf(req);
  info->fh = fs.wire().unique;
  Opendir(fs, Call(fs, req), node, *info);
}

void ReaddirHandler(fuse_req_t req, fuse_ino_t, size_t size, off_t offset, fuse_file_info* info) {
  MountFs& fs = FsOf(req);
  Readdir(fs, Call(fs, req), DirOf(req, info), size, static_cast<uint64_t>(offset), false);
}

void ReaddirplusHandler(fuse_req_t req, fuse_ino_t, size_t size, off_t offset, fuse_file_info* info) {
  MountFs& fs = FsOf(req);
  Readdir(fs, Call(fs, req), DirOf(req, info), size, static_cast<uint64_t>(offset), true);
}

void ReleasedirHandler(fuse_req_t req, fuse_ino_t, fuse_file_info* info) {
  MountFs& fs = FsOf(req);
  DirHandle* dir = DirOf(req, info);
  if (dir) dir->record = Record();
  Call(fs, req).Ok();
  if (dir) fs.RemoveDir(dir);
}

void FsyncdirHandler(fuse_req_t req, fuse_ino_t, int, fuse_file_info* info) {
  MountFs& fs = FsOf(req);
  Fsyncdir(fs, Call(fs, req), DirOf(req, info)->inode);
}

}  // namespace shoal::fuse
