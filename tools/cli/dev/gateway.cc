#include "tools/cli/dev/gateway.h"

#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>
#include <fstream>
#include <nlohmann/json.hpp>

#include "common/base/printable.h"
#include "common/os/files.h"
#include "tools/cli/dev/process.h"

namespace shoal::cli::dev {
namespace {

Result<std::string> ChangeAccount(const Layout& layout, const std::string& verb) {
  std::vector<std::string> command{Program("shoal-s3"),      "user", verb, "dev", "--root", kBuckets, "--config",
                                   layout.ClientConfigPath()};
  if (verb == "add") command.insert(command.end(), {"--admin", "--json"});
  return RunToReady(command, 120s, "shoal-s3", layout.LogPath("s3"));
}

Status MakeAccount(const Layout& layout, const std::string& folder, const std::string& name) {
  if (mkdir(folder.c_str(), 0700) != 0 && errno != EEXIST) return Fail(ErrnoError(errno, "can't create " + folder));
  Result<std::string> said = ChangeAccount(layout, "add");
  // An earlier start may have created the account and died before saving its keys. If so, remove the account and add it
  // again.
  if (!said && ChangeAccount(layout, "remove")) said = ChangeAccount(layout, "add");
  TRY(said);
  return ReplaceFile(RealFiles(), folder, name, said->substr(std::min(said->rfind('{'), said->size())));
}

}  // namespace

Status CheckGatewayInstalled() {
  const std::string program = Program("shoal-s3");
  return access(program.c_str(), X_OK) == 0 ? Status() : Fail(ErrorCode::kNotFound, program + " is missing");
}

std::string HowToGetGateway() {
  const std::filesystem::path build = std::filesystem::path(Program("shoal-s3")).parent_path().parent_path();
  constexpr std::string_view kSources = "shoal_SOURCE_DIR:STATIC=";
  std::ifstream cache(build / "CMakeCache.txt");
  for (std::string line; std::getline(cache, line);) {
    if (!line.starts_with(kSources)) continue;
    return fmt::format("build it: {} {}", Quoted(line.substr(kSources.size()) + "/client/s3/build"),
                       Quoted(build.string()));
  }
  return "install the package shoal-s3, or in the source tree run: client/s3/build build";
}

Status AddGateway(Layout& layout) {
  TRY_ASSIGN(layout.gateway, layout.NewServer("s3"));
  return layout.Save();
}

Result<S3Access> AccessToGateway(const Layout& layout) {
  const std::string folder = layout.dir + "/etc/s3", name = "account.json", path = folder + "/" + name;
  if (access(path.c_str(), F_OK) != 0) {
    TRY(MakeAccount(layout, folder, name));
  }
  try {
    nlohmann::json account;
    std::ifstream file(path);
    file >> account;
    return S3Access{"http://" + layout.gateway.address(), account.at("access_key"), account.at("secret_key")};
  } catch (const nlohmann::json::exception&) {
    return Fail(ErrorCode::kCorrupt, path + " can't be read: delete it to get new keys");
  }
}

std::string GatewayHints(const Layout& layout, const S3Access& access) {
  return fmt::format(
      "\nS3 buckets are the directories in {3}{4}. Point aws and rclone at them:\n"
      "  export AWS_ACCESS_KEY_ID={1} AWS_SECRET_ACCESS_KEY={2} AWS_DEFAULT_REGION=us-east-1 AWS_ENDPOINT_URL={0}\n"
      "  export RCLONE_S3_PROVIDER=Other RCLONE_S3_ENV_AUTH=true RCLONE_S3_ENDPOINT={0}\n"
      "  aws --endpoint-url {0} s3 mb s3://hello\n"
      "  rclone lsd :s3:\n",
      access.endpoint, Quoted(access.access_key), Quoted(access.secret_key),
      layout.mount.empty() ? "shoal:" : layout.mount, kBuckets);
}

}  // namespace shoal::cli::dev
