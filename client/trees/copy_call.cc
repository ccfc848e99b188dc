#include "client/trees/copy_call.h"

#include <future>

namespace shoal::trees {
namespace {

struct AtExit {
  std::function<void()> run;
  ~AtExit() { run(); }
};

std::string PathBelow(const std::vector<std::string>& tops, const std::string& path) {
  for (std::string top : tops) {
    if (path == top) break;
    if (!top.ends_with('/')) top += '/';
    if (path.starts_with(top)) return path.substr(top.size());
  }
  return {};
}

}  // namespace

Status CopyCall::Call() {
  if (const char* why = shared_->WhyRefused()) return Fail(ErrorCode::kCancelled, why);
  try {
    return api_internal::LongCall::IsWatched() ? RunWatched() : Run();
  } catch (const std::system_error& error) {
    if (error.code() != std::errc::resource_unavailable_try_again) throw;
    return Fail(ErrorCode::kOverloaded, "no thread can be started for the copy: raise the limit of tasks");
  }
}

Status CopyCall::RunWatched() {
  using api_internal::LongCall;
  const LongCall call;
  std::packaged_task<Status()> task([self = shared_from_this()] { return self->Run(); });
  std::future<Status> outcome = task.get_future();
  const auto ends_within = [&](Duration time) { return outcome.wait_for(time) == std::future_status::ready; };
  std::thread thread(std::move(task));
  const AtExit give_up{[&] {  // cancels the copy on an early return, and also if LongCall::Ask throws
    if (!thread.joinable()) return;
    work_.given_up = true;
    stop_ = true;
    thread.detach();  // don't join: the thread may be blocked on a server
  }};
  while (!ends_within(LongCall::UntilAsked())) {
    NoteProgress();
    if (!LongCall::Ask(&work_) && !ends_within(0s)) return Fail(ErrorCode::kCancelled, "the call was given up");
  }
  thread.join();
  return outcome.get();
}

void CopyCall::NoteProgress() {
  const MutexLock lock(mutex_);
  if (!copier_) return;
  const CopyProgress done = copier_->progress();
  work_.files = done.files + done.directories;
  work_.bytes = done.bytes;
}

bool CopyCall::Copy(const Node& source, const Spot& spot, CopyOptions options, const CopyMark& mark) {
  options.recursive = options.all_directories = options.lenient = true;
  options.jobs = api_internal::kFilesAtOnce;
  Copier copier(*this, *tree_, *tree_, options, mark, stop_);
  MutexLock lock(mutex_);
  copier_ = &copier;
  lock.Unlock();
  const AtExit forget{[&] {
    NoteProgress();
    const MutexLock forgetting(mutex_);
    copier_ = nullptr;
  }};
  copier.Copy(source, {std::make_shared<const Node>(spot.directory), spot.name});
  return copier.Finish();
}

Status CopyCall::CopyAnew(const Node& source, const Spot& spot, CopyOptions options) {
  options.exclusive = true;
  tops_ = {spot.directory.path.Below(spot.name).Text(), source.path.Text()};
  // This copy can't be resumed, so no marker file is created. `mark` only supplies the temporary file names.
  const CopyMark mark(*tree_, spot.directory, std::to_string(api_internal::RandomToken()));
  const bool finished = Copy(source, spot, options, mark);
  if (fatal_ && !finished && work_.failed == 0) return Fail(ErrorCode::kCancelled, "the copy was given up");
  return fatal_;
}

void CopyCall::Failed(const std::string& path, const Error& error) {
  const MutexLock lock(mutex_);
  if (!EndsAll(error)) return work_.AddFailure(PathBelow(tops_, path), error);
  if (fatal_) fatal_ = Fail(error);
  stop_ = true;
}

}  // namespace shoal::trees
