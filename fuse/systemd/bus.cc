#include "fuse/systemd/bus.h"

#include <fmt/format.h>
#include <systemd/sd-bus.h>
#include <unistd.h>

#include <cstdlib>
#include <cstring>
#include <filesystem>

namespace shoal::fuse {
namespace {

// systemd's private socket, which systemctl(1) also uses for root. It needs no D-Bus daemon.
constexpr char kPrivateSocket[] = "/run/systemd/private";
constexpr char kSystemd[] = "org.freedesktop.systemd1", kManagerObject[] = "/org/freedesktop/systemd1",
               kManager[] = "org.freedesktop.systemd1.Manager";

Status CheckCall(int result, sd_bus_error& error) {
  Status status;
  if (result < 0)
    status = Fail(ErrorCode::kIo, fmt::format("systemd: {}", error.message ? error.message : std::strerror(-result)));
  sd_bus_error_free(&error);
  return status;
}

// Builds a D-Bus message. Errors in appending are not checked, as they show when the message is sent.
struct BusMessage {
  sd_bus_message* message = nullptr;

  template <typename Fill>
  void In(char container, const char* types, Fill fill) const {
    sd_bus_message_open_container(message, container, types);
    fill();
    sd_bus_message_close_container(message);
  }
  void Add(const std::string& text) const { sd_bus_message_append(message, "s", text.c_str()); }
  void Add(uint32_t number) const { sd_bus_message_append(message, "u", number); }
  template <typename T>
  void Add(const char* type, const std::vector<T>& list) const {
    In('a', type, [&] {
      for (const T& one : list) Add(one);
    });
  }

  void operator()(const std::string& text) const { sd_bus_message_append(message, "v", "s", text.c_str()); }
  void operator()(uint64_t number) const { sd_bus_message_append(message, "v", "t", number); }
  void operator()(const SystemdBus::Words& words) const {
    In('v', "as", [&] { Add("s", words); });
  }
  void operator()(const std::vector<uint32_t>& numbers) const {
    In('v', "au", [&] { Add("u", numbers); });
  }
  void operator()(const SystemdBus::Command& command) const {
    const auto fields = [&] {
      Add(command.arguments.front());
      Add("s", command.arguments);
      sd_bus_message_append(message, "b", 0);
    };
    In('v', "a(sasb)", [&] { In('a', "(sasb)", [&] { In('r', "sasb", fields); }); });
  }
};

}  // namespace

std::unique_ptr<SystemdBus> SystemdBus::Connect() {
  std::error_code hidden;
  if (geteuid() != 0 || access(kPrivateSocket, F_OK) != 0 ||
      !std::filesystem::equivalent("/proc/self/ns/mnt", "/proc/1/ns/mnt", hidden))
    return nullptr;
  sd_bus* bus = nullptr;
  if (sd_bus_new(&bus) < 0) return nullptr;
  auto connected = std::make_unique<SystemdBus>(bus);
  if (sd_bus_set_address(bus, fmt::format("unix:path={}", kPrivateSocket).c_str()) < 0 || sd_bus_start(bus) < 0)
    return nullptr;
  return connected;
}

SystemdBus::~SystemdBus() { sd_bus_flush_close_unref(bus_); }

// Calls a method of systemd's manager. Returns the object path in the reply, or "" if it has none.
template <typename... Arguments>
Result<std::string> SystemdBus::Call(const char* method, const char* types, Arguments... arguments) {
  sd_bus_error error{};
  sd_bus_message* reply = nullptr;
  TRY(CheckCall(
      sd_bus_call_method(bus_, kSystemd, kManagerObject, kManager, method, &error, &reply, types, arguments...),
      error));
  const char* found = nullptr;
  std::string object = sd_bus_message_read(reply, "o", &found) > 0 ? found : "";
  sd_bus_message_unref(reply);
  return object;
}

std::string SystemdBus::TextAt(const std::string& object, const std::string& kind, const char* property) {
  char* found = nullptr;
  const std::string interface = fmt::format("{}.{}", kSystemd, kind);
  if (object.empty() ||
      sd_bus_get_property_string(bus_, kSystemd, object.c_str(), interface.c_str(), property, nullptr, &found) < 0)
    return {};
  std::string text = found;
  std::free(found);
  return text;
}

std::string SystemdBus::UnitOf(pid_t process) {
  return TextAt(Call("GetUnitByPID", "u", static_cast<uint32_t>(process)).value_or(""), "Unit", "Id");
}

std::string SystemdBus::Text(const std::string& unit, const std::string& kind, const char* property) {
  return TextAt(Call("GetUnit", "s", unit.c_str()).value_or(""), kind, property);
}

bool SystemdBus::Flag(const std::string& unit, const std::string& kind, const char* property) {
  const Result<std::string> object = Call("GetUnit", "s", unit.c_str());
  const std::string interface = fmt::format("{}.{}", kSystemd, kind);
  int set = 0;
  if (object)
    sd_bus_get_property_trivial(bus_, kSystemd, object->c_str(), interface.c_str(), property, nullptr, 'b', &set);
  return set != 0;
}

std::string SystemdBus::SystemState() { return TextAt(kManagerObject, "Manager", "SystemState"); }

SystemdBus::Words SystemdBus::List(const std::string& unit, const char* property) {
  const Result<std::string> object = Call("GetUnit", "s", unit.c_str());
  const std::string interface = fmt::format("{}.Unit", kSystemd);
  char** found = nullptr;
  if (!object ||
      sd_bus_get_property_strv(bus_, kSystemd, object->c_str(), interface.c_str(), property, nullptr, &found) < 0)
    return {};
  Words words;
  for (char** word = found; word && *word; ++word) {
    words.emplace_back(*word);
    std::free(*word);
  }
  std::free(static_cast<void*>(found));
  return words;
}

Status SystemdBus::Start(const std::string& unit, const char* mode) {
  TRY(Call("StartUnit", "ss", unit.c_str(), mode));
  return {};
}

Status SystemdBus::StartTransient(const std::string& unit, const char* mode, const std::vector<Property>& properties) {
  BusMessage call;
  sd_bus_error error{};
  TRY(CheckCall(
      sd_bus_message_new_method_call(bus_, &call.message, kSystemd, kManagerObject, kManager, "StartTransientUnit"),
      error));
  call.Add(unit);
  call.Add(mode);
  call.In('a', "(sv)", [&] {
    for (const Property& property : properties) {
      call.In('r', "sv", [&] {
        call.Add(property.name);
        std::visit(call, property.value);
      });
    }
  });
  call.In('a', "(sa(sv))", [] {});
  const int result = sd_bus_call(bus_, call.message, 0, &error, nullptr);
  sd_bus_message_unref(call.message);
  return CheckCall(result, error);
}

Status SystemdBus::Reload() {
  TRY(Call("Reload", ""));
  return {};
}

}  // namespace shoal::fuse
