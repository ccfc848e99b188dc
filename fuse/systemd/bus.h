// SystemdBus: root's calls to the service manager (org.freedesktop.systemd1(5)).
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <variant>
#include <vector>

#include "common/base/result.h"

struct sd_bus;

namespace shoal::fuse {

// A D-Bus connection to systemd. It can't be used after a fork. Not thread-safe.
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

  // Connects to systemd. Returns null if that fails, or this process is not root or not in the mount namespace of a
  // running systemd.
  static std::unique_ptr<SystemdBus> Connect();
  explicit SystemdBus(sd_bus* bus) : bus_(bus) {}
  ~SystemdBus();
  SystemdBus(const SystemdBus&) = delete;
  SystemdBus& operator=(const SystemdBus&) = delete;

  // These queries return an empty value or false after an error, or for a unit that is not loaded. `kind` is the
  // property's interface: "Unit" or "Service".
  std::string UnitOf(pid_t process);
  std::string Text(const std::string& unit, const std::string& kind, const char* property);
  bool Flag(const std::string& unit, const std::string& kind, const char* property);
  Words List(const std::string& unit, const char* property);
  std::string SystemState();

  // These queue a job to start a unit, and don't wait for it. `mode` is as --job-mode of systemctl(1).
  Status Start(const std::string& unit, const char* mode);
  Status StartTransient(const std::string& unit, const char* mode, const std::vector<Property>& properties);
  // Makes systemd reload all unit files, and waits until it has.
  Status Reload();

 private:
  template <typename... Arguments>
  Result<std::string> Call(const char* method, const char* types, Arguments... arguments);
  std::string TextAt(const std::string& object, const std::string& kind, const char* property);

  sd_bus* bus_;
};

}  // namespace shoal::fuse
