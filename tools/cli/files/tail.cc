// shoal tail PATH...: prints the ends of files. With -f, it keeps printing what is appended.
#include <fmt/format.h>
#include <poll.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <csignal>

#include "common/base/limits.h"
#include "tools/cli/files/commands.h"
#include "tools/cli/files/file_command.h"
#include "tools/cli/files/stream.h"

namespace shoal::cli {
namespace {

// How often -f polls the files. While nobody writes them, a poll is answered from this client's attribute cache.
constexpr auto kLookAgain = 500ms;
// A file may be truncated and grow past its old size between two polls. To detect that, this many of the bytes last
// printed are read again and compared.
constexpr size_t kRemembered = 4096;

// The argument of -n or -c: "10" means the last ten lines or bytes, "+10" from the tenth onward.
struct Amount {
  uint64_t count = 10;
  bool from_start = false;
};

Result<Amount> ParseAmount(const std::string& option, const std::string& text) {
  Amount amount;
  amount.from_start = text.starts_with('+');
  const bool sign = amount.from_start || text.starts_with('-');
  TRY_ASSIGN(amount.count, ParseCount(option, text.substr(sign ? 1 : 0)));
  return amount;
}

// Returns the offset at which the last `lines` lines of the file begin.
Result<uint64_t> FindLastLines(OpenFile& file, uint64_t size, uint64_t lines) {
  if (lines == 0) return size;
  uint64_t found = 0;
  for (uint64_t end = size; end > 0;) {
    const uint64_t begin = end - std::min<uint64_t>(end, kMaxIo);
    TRY_ASSIGN(const Buffer piece, file.Read(begin, end - begin));
    for (size_t i = piece.size(); i-- > 0;) {
      // A newline that is the file's last byte does not begin another line, so it is not counted.
      if (piece.data()[i] == '\n' && begin + i + 1 < size && ++found == lines) return begin + i + 1;
    }
    end = begin;
  }
  return 0;
}

// Returns the offset at which line number `line` begins, counting from 1.
Result<uint64_t> FindLine(OpenFile& file, uint64_t line) {
  uint64_t at = 0;
  for (uint64_t left = std::max<uint64_t>(line, 1) - 1; left > 0;) {
    TRY_ASSIGN(const Buffer piece, file.Read(at, kMaxIo));
    if (piece.empty()) return at;
    const std::string_view text = piece.view();
    size_t used = 0;
    for (; left > 0 && used < text.size(); --left) {
      const size_t newline = text.find('\n', used);
      used = newline == text.npos ? text.size() : newline + 1;
      if (newline == text.npos) break;
    }
    at += used;
  }
  return at;
}

// A file that `shoal tail` is printing, and how far it has got.
struct Tailed {
  std::string shown;
  std::unique_ptr<OpenFile> file;
  size_t number = 0;  // position among the command's files, from 1
  uint64_t at = 0;    // offset up to which the file has been printed
  std::string last;   // the bytes just before `at`, kept to detect truncation
  client::Attr seen;  // the file's attributes before the latest read
};

class Tailer {
 public:
  Tailer(FileCommand& run, const Amount& amount, bool bytes, bool headings, bool follow)
      : run_(run), amount_(amount), bytes_(bytes), headings_(headings), follow_(follow) {}

  void Begin(const Named& path);
  void Follow();

 private:
  Result<uint64_t> FindBegin(OpenFile& file, uint64_t size) const;
  void Head(const Tailed& tailed);
  Status Show(Tailed& tailed);
  Status LookAgain(Tailed& tailed);

  FileCommand& run_;
  const Amount amount_;
  const bool bytes_, headings_, follow_;
  size_t begun_ = 0;
  size_t headed_ = 0;  // `number` of the file whose heading was printed last
  std::vector<std::unique_ptr<Tailed>> files_;
};

Result<uint64_t> Tailer::FindBegin(OpenFile& file, uint64_t size) const {
  if (bytes_) {
    const uint64_t first = std::min(size, std::max<uint64_t>(amount_.count, 1) - 1);
    return amount_.from_start ? first : size - std::min(size, amount_.count);
  }
  return amount_.from_start ? FindLine(file, amount_.count) : FindLastLines(file, size, amount_.count);
}

void Tailer::Head(const Tailed& tailed) {
  if (!headings_ || headed_ == tailed.number) return;
  if (headed_) run_.Print("");
  run_.Print(fmt::format("==> {} <==", tailed.shown));
  fflush(stdout);
  headed_ = tailed.number;
}

// Prints the data appended since the last call. Each read includes the last bytes already printed. If those have
// changed, the file was truncated, and is printed again from its start.
Status Tailer::Show(Tailed& tailed) {
  for (;;) {
    const size_t known = tailed.last.size();
    const Result<Buffer> data = tailed.file->Read(tailed.at - known, kMaxIo);
    if (!data) return Fail(data.error().code, fmt::format("{}: {}", tailed.shown, Why(data.error())));
    const std::string_view text = data->view();
    if (!text.starts_with(tailed.last)) {
      run_.Warn(tailed.shown + ": file truncated");
      tailed.at = 0;
      tailed.last.clear();
      continue;
    }
    if (text.size() == known) return {};
    Head(tailed);
    TRY(WriteAll(STDOUT_FILENO, data->Slice(known, text.size() - known)));
    tailed.at += text.size() - known;
    if (follow_) tailed.last = text.substr(text.size() - std::min(text.size(), kRemembered));
  }
}

void Tailer::Begin(const Named& path) {
  const auto refuse = [&](const Error& error) {
    run_.Complain(path.Shown(), error.code, fmt::format("cannot open '{}' for reading: {}", path.Shown(), Why(error)));
  };
  Result<Node> node = path.tree->Find(path.path, true);
  if (!node) return refuse(node.error());
  auto tailed = std::make_unique<Tailed>();
  tailed->shown = path.Shown();
  tailed->number = ++begun_;
  Result<std::unique_ptr<OpenFile>> file = path.tree->Open(*node);
  if (file || node->IsDirectory()) Head(*tailed);
  if (!file) return refuse(file.error());
  if (IsOutput(*path.tree, *node, STDOUT_FILENO))
    return run_.Complain(path.Shown(), ErrorCode::kInvalidArgument, path.Shown() + ": input file is output file");
  tailed->file = std::move(*file);
  tailed->seen = node->attr;
  Result<uint64_t> begin = FindBegin(*tailed->file, node->attr.size);
  if (!begin) return run_.Complain("error reading", path.Shown(), begin.error());
  tailed->at = *begin;
  if (const size_t before = std::min<uint64_t>(*begin, kRemembered); follow_ && before > 0) {
    const Result<Buffer> last = tailed->file->Read(*begin - before, before);
    if (!last) return run_.Complain("error reading", path.Shown(), last.error());
    tailed->last = last->view();
    // A short read means that the file was just truncated. Pad the remembered bytes, so that Show's comparison with the
    // file fails and it reports the truncation.
    if (last->size() < before) tailed->last.resize(before);
  }
  if (Status shown = Show(*tailed); !shown)
    return run_.Complain(path.Shown(), shown.error().code, shown.error().message);
  if (follow_) files_.push_back(std::move(tailed));
}

Status Tailer::LookAgain(Tailed& tailed) {
  const Result<client::Attr> now = tailed.file->Stat();
  if (!now) return Fail(now.error().code, tailed.shown + ": " + Why(now.error()));
  if (now->size == tailed.at && now->change == tailed.seen.change && now->mtime_ns == tailed.seen.mtime_ns) return {};
  tailed.seen = *now;
  return Show(tailed);
}

void Tailer::Follow() {
  while (!files_.empty()) {
    pollfd out{.fd = STDOUT_FILENO, .events = 0, .revents = 0};
    if (poll(&out, 1, static_cast<int>(kLookAgain.count())) > 0) {  // the reader of standard output has closed the pipe
      raise(SIGPIPE);
      return;
    }
    std::erase_if(files_, [this](const std::unique_ptr<Tailed>& tailed) {
      const Status shown = LookAgain(*tailed);
      if (!shown) run_.Complain(tailed->shown, shown.error().code, shown.error().message);
      return !shown;
    });
  }
}

}  // namespace

int RunTail(const Arguments& arguments) {
  FileCommand run("tail", "Shows the last lines of files, without a mount.");
  std::string lines = "10", bytes;
  bool follow = false, quiet = false;
  std::vector<std::string> paths;
  run.options().Text("n,lines", &lines, "Show so many lines; +N: from line N on", "N");
  run.options().Text("c,bytes", &bytes, "Show so many bytes; +N: from byte N on", "N");
  run.options().Flag("f,follow", &follow, "Go on with what is appended, until Ctrl-C");
  run.options().Flag("q,quiet", &quiet, "No headings for several files");
  run.options().Arguments("PATH", &paths, "shoal:/a/b, also with the wildcards * ? [...]", true);
  if (auto exit = run.Parse(arguments)) return *exit;
  if (run.json()) return run.Fail(Failure::Usage("the answer is the bytes of the files: leave out --json"));
  const bool by_bytes = run.options().Given("bytes");
  Result<Amount> amount = by_bytes ? ParseAmount("--bytes", bytes) : ParseAmount("--lines", lines);
  if (!amount) return run.Fail(Failure::Usage(amount.error().message));
  auto named = run.Expand(paths);
  if (!named) return run.Fail(named.error());
  const bool nothing = amount->count == 0 && !amount->from_start && !follow;
  Tailer tailer(run, *amount, by_bytes, named->size() > 1 && !quiet && !nothing, follow);
  for (const Named& path : *named) tailer.Begin(path);
  if (follow) tailer.Follow();
  return run.End({{"files", named->size()}});
}

}  // namespace shoal::cli
