// SQLite databases in tests.
#pragma once

#include <gtest/gtest.h>
#include <sqlite3.h>

#include <string>

namespace shoal::test {

// A connection that fails the test on errors. One thread.
class Database {
 public:
  Database(const std::string& path, const std::string& journal) {
    EXPECT_EQ(sqlite3_open(path.c_str(), &db_), SQLITE_OK);
    sqlite3_busy_timeout(db_, 60000);
    EXPECT_EQ(Value("PRAGMA journal_mode=" + journal), journal);
  }
  ~Database() { sqlite3_close(db_); }
  void Do(const std::string& sql) {
    char* error = nullptr;
    EXPECT_EQ(sqlite3_exec(db_, sql.c_str(), nullptr, nullptr, &error), SQLITE_OK)
        << sql << ": " << (error ? error : "");
    sqlite3_free(error);
  }
  std::string Value(const std::string& sql) {
    std::string value;
    auto take = [](void* into, int columns, char** values, char**) {
      if (columns && values[0]) *static_cast<std::string*>(into) = values[0];
      return 0;
    };
    EXPECT_EQ(sqlite3_exec(db_, sql.c_str(), take, &value, nullptr), SQLITE_OK) << sql;
    return value;
  }

 private:
  sqlite3* db_ = nullptr;
};

}  // namespace shoal::test
