// SystemCall: the system call in which a thread is blocked.
#pragma once

#include <sys/syscall.h>

#include <charconv>
#include <cstdint>
#include <string>
#include <utility>

namespace shoal::fuse {

// A system call and its arguments, as /proc/PID/syscall shows them. It is often unknown: for a thread in another pid
// namespace, for another user's, and under Yama for every thread, unless the mount is root's. So it can only be a hint,
// and an unknown call is none of the kinds below. A plain value.
class SystemCall {
 public:
  SystemCall() = default;
  explicit SystemCall(std::string text) : text_(std::move(text)) {}

  bool known() const { return !text_.empty(); }
  const std::string& text() const { return text_; }
  // Returns whether the two may be one call: their arguments are equal, or one of them is unknown.
  bool MayBe(const SystemCall& other) const { return !known() || !other.known() || text_ == other.text_; }

  bool IsRename() const {
#ifdef SYS_rename
    if (Is(SYS_rename)) return true;
#endif
    return Is(SYS_renameat) || Is(SYS_renameat2);
  }
  bool IsLink() const {
#ifdef SYS_link
    if (Is(SYS_link)) return true;
#endif
    return Is(SYS_linkat);
  }
  bool IsRead() const {
    return Is(SYS_read) || Is(SYS_pread64) || Is(SYS_readv) || Is(SYS_preadv) || Is(SYS_preadv2) || Is(SYS_sendfile) ||
           Is(SYS_splice) || Is(SYS_copy_file_range);
  }
  bool IsStat() const { return Is(SYS_fstat) || Is(SYS_newfstatat) || Is(SYS_statx); }
  // Returns whether the call opens or changes a name. It then needs a directory's attributes only to check permissions.
  bool WorksOnName() const {
#ifdef SYS_open
    if (Is(SYS_open) || Is(SYS_creat) || Is(SYS_unlink) || Is(SYS_mkdir) || Is(SYS_symlink)) return true;
#endif
    return Is(SYS_openat) || Is(SYS_unlinkat) || Is(SYS_mkdirat) || Is(SYS_symlinkat) || IsRename() || IsLink();
  }

  // Returns the argument with this index, from 0 to 5, or 0 if the call is unknown.
  uint64_t Argument(int index) const {
    size_t at = 0;
    for (int i = 0; i <= index; ++i) {
      at = text_.find(" 0x", at);
      if (at == std::string::npos) return 0;
      at += 3;
    }
    uint64_t value = 0;
    std::from_chars(text_.data() + at, text_.data() + text_.size(), value, 16);
    return value;
  }

  bool Is(long wanted) const {
    long number = -1;
    std::from_chars(text_.data(), text_.data() + text_.size(), number);
    return number == wanted;
  }

 private:
  std::string text_;
};

}  // namespace shoal::fuse
