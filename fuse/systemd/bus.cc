#include "fuse/systemd/bus.h"

#include <dlfcn.h>
#include <fmt/format.h>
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

struct BusError {  // sd_bus_error
  const char *name = nullptr, *message = nullptr;
  int owned = 0;
};

// The part of sd-bus(3) that is used here.
struct SdBus {
  void* library = dlopen("libsystemd.so.0", RTLD_NOW);
  template <typename Function>
  Function* Find(const char* name) const {
    return library ? reinterpret_cast<Function*>(dlsym(library, name)) : nullptr;
  }
  using Text = const char*;
#define SHOAL_SD_BUS_(name, ...) std::add_pointer_t<__VA_ARGS__> name = Find<__VA_ARGS__>("sd_bus_" #name)
  SHOAL_SD_BUS_(set_address, int(void*, Text));
  SHOAL_SD_BUS_(start, int(void*));
  SHOAL_SD_BUS_(flush_close_unref, void*(void*));
  SHOAL_SD_BUS_(call, int(void*, void*, uint64_t, BusError*, void**));
  SHOAL_SD_BUS_(call_method, int(void*, Text, Text, Text, Text, BusError*, void**, Text, ...));
  SHOAL_SD_BUS_(get_property_string, int(void*, Text, Text, Text, Text, BusError*, char**));
  SHOAL_SD_BUS_(get_property_strv, int(void*, Text, Text, Text, Text, BusError*, char***));
  SHOAL_SD_BUS_(get_property_trivial, int(void*, Text, Text, Text, Text, BusError*, char, void*));
  SHOAL_SD_BUS_(message_new_method_call, int(void*, void**, Text, Text, Text, Text));
  SHOAL_SD_BUS_(message_append, int(void*, Text, ...));
  SHOAL_SD_BUS_(message_open_container, int(void*, char, Text));
  SHOAL_SD_BUS_(message_close_container, int(void*));
  SHOAL_SD_BUS_(message_read, int(void*, Text, ...));
  SHOAL_SD_BUS_(message_unref, void*(void*));
  SHOAL_SD_BUS_(error_free, void(BusError*));
#undef SHOAL_SD_BUS_
  int (*make)(void**) = Find<int(void**)>("sd_bus_new");
};

const SdBus& Sd() {
  static const SdBus functions;
  return functions;
}

Status CheckCall(int result, BusError& error) {
  Status status;
  if (result < 0)
    status = Fail(ErrorCode::kIo, fmt::format("systemd: {}", error.message ? error.message : std::strerror(-result)));
  Sd().error_free(&error);
  return status;
}

// Builds a D-Bus message. Errors in appending are not checked, as they show when the message is sent.
struct BusMessage {
  void* message = nullptr;

  template <typename Fill>
  void In(char container, const char* types, Fill fill) const {
    Sd().message_open_container(message, container, types);
    fill();
    Sd().message_close_container(message);
  }
  void Add(const std::string& text) const { Sd().message_append(message, "s", text.c_str()); }
  void Add(uint32_t number) const { Sd().message_append(message, "u", number); }
  template <typename T>
  void Add(const char* type, const std::vector<T>& list) const {
    In('a', type, [&] {
      for (const T& one : list) Add(one);
    });
  }

  void operator()(const std::string& text) const { Sd().message_append(message, "v", "s", text.c_str()); }
  void operator()(uint64_t number) const { Sd().message_append(message, "v", "t", number); }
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
      Sd().message_append(message, "b", 0);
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
  void* bus = nullptr;
  if (!Sd().make || Sd().make(&bus) < 0) return nullptr;
  auto connected = std::make_unique<SystemdBus>(bus);
  if (Sd().set_address(bus, fmt::format("unix:path={}", kPrivateSocket).c_str()) < 0 || Sd().start(bus) < 0)
    return nullptr;
  return connected;
}

SystemdBus::~SystemdBus() { Sd().flush_close_unref(bus_); }

// Calls a method of systemd's manager. Returns the object path in the reply, or "" if it has none.
template <typename... Arguments>
Result<std::string> SystemdBus::Call(const char* method, const char* types, Arguments... arguments) {
  BusError error;
  void* reply = nullptr;
  TRY(CheckCall(Sd().call_method(bus_, kSystemd, kManagerObject, kManager, method, &error, &reply, types, arguments...),
                error));
  const char* found = nullptr;
  std::string object = Sd().message_read(reply, "o", &found) > 0 ? found : "";
  Sd().message_unref(reply);
  return object;
}

std::string SystemdBus::TextAt(const std::string& object, const std::string& kind, const char* property) {
  char* found = nullptr;
  const std::string interface = fmt::format("{}.{}", kSystemd, kind);
  if (object.empty() ||
      Sd().get_property_string(bus_, kSystemd, object.c_str(), interface.c_str(), property, nullptr, &found) < 0)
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
    Sd().get_property_trivial(bus_, kSystemd, object->c_str(), interface.c_str(), property, nullptr, 'b', &set);
  return set != 0;
}

std::string SystemdBus::SystemState() { return TextAt(kManagerObject, "Manager", "SystemState"); }

SystemdBus::Words SystemdBus::List(const std::string& unit, const char* property) {
  const Result<std::string> object = Call("GetUnit", "s", unit.c_str());
  const std::string interface = fmt::format("{}.Unit", kSystemd);
  char** found = nullptr;
  if (!object ||
      Sd().get_property_strv(bus_, kSystemd, object->c_str(), interface.c_str(), property, nullptr, &found) < 0)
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
  BusError error;
  TRY(CheckCall(
      Sd().message_new_method_call(bus_, &call.message, kSystemd, kManagerObject, kManager, "StartTransientUnit"),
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
  const int result = Sd().call(bus_, call.message, 0, &error, nullptr);
  Sd().message_unref(call.message);
  return CheckCall(result, error);
}

Status SystemdBus::Reload() {
  TRY(Call("Reload", ""));
  return {};
}

}  // namespace shoal::fuse
