// TreePath: a path that shares its beginning with that of its directory.
#pragma once

#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace shoal::client {

// Whoever walks a tree keeps a path for each level. As texts they would cost the square of the depth; these cost one
// name each, and become a text only when they are shown. A plain value.
class TreePath {
 public:
  TreePath() = default;
  explicit TreePath(std::string text) : last_(std::make_shared<const Part>(nullptr, std::move(text))) {}

  TreePath Below(std::string name) const {
    TreePath below;
    below.last_ = std::make_shared<const Part>(last_, std::move(name));
    return below;
  }

  // What was given last: a name, or the text at the beginning. Not of an empty path.
  const std::string& last() const { return last_->text; }

  std::string Text() const {
    std::vector<const std::string*> parts;
    for (const Part* part = last_.get(); part; part = part->above.get()) parts.push_back(&part->text);
    std::string text;
    for (auto part = parts.rbegin(); part != parts.rend(); ++part) {
      if (!text.empty() && !text.ends_with('/')) text += '/';
      text += **part;
    }
    return text;
  }

 private:
  struct Part {
    Part(std::shared_ptr<const Part> a, std::string t) : above(std::move(a)), text(std::move(t)) {}
    // Those above end one after the other: within each other they would overflow the stack.
    ~Part() {
      thread_local bool ending = false;
      thread_local std::shared_ptr<const Part> next;
      next = std::move(above);
      if (std::exchange(ending, true)) return;
      while (next) std::exchange(next, nullptr).reset();
      ending = false;
    }
    std::shared_ptr<const Part> above;
    std::string text;
  };
  std::shared_ptr<const Part> last_;
};

}  // namespace shoal::client
