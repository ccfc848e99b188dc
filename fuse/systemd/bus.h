// SystemdBus: root's calls to the service manager (org.freedesktop.systemd1(5)).
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <variant>
#include <vector>

#include "common/base/result.h"

namespace shoal::fuse {

// It loads libsystemd when it connects, so Shoal runs where that is missing. It does not survive a fork. One thread.
class SystemdBus {
 public:
  using Words = std::vector<std::string>;
  struct Command {
    Words arguments;  // the program first
  };
  struct Property {
    const char* name;
    std::variant<std::string, uint64_t, Words, std::vector<uint32_t>, Command> value;
  };

  // Null: this is not root, or not in the mount namespace of a running systemd.
  static std::unique_ptr<SystemdBus> Connect();
  explicit SystemdBus(void* bus) : bus_(bus) {}
  ~SystemdBus();
  SystemdBus(const SystemdBus&) = delete;
  SystemdBus& operator=(const SystemdBus&) = delete;

  // These give nothing after an error, or for a unit that is not loaded. `kind`: "Unit" or "Service".
  std::string UnitOf(pid_t process);
  std::string Text(const std::string& unit, const std::string& kind, const char* property);
  bool Flag(const std::string& unit, const std::string& kind, const char* property);
  Words List(const std::string& unit, const char* property);
  std::string SystemState();

  // Both only queue a job. `mode`: as --job-mode of systemctl(1).
  Status Start(const std::string& unit, const char* mode);
  Status StartTransient(const std::string& unit, const char* mode, const std::vector<Property>& properties);
  // Returns when all units have been read again.
  Status Reload();

 private:
  template <typename... Arguments>
  Result<std::string> Call(const char* method, const char* types, Arguments... arguments);
  std::string TextAt(const std::string& object, const std::string& kind, const char* property);

  void* bus_;
};

}  // namespace shoal::fuse
