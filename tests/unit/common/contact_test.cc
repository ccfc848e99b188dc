#include "common/cluster/contact.h"

#include <gtest/gtest.h>

#include "common/cluster/unreached.h"

namespace shoal {
namespace {

// After a failed connection, the advice for the user must depend on the error's code and reason, and not on its
// message, which is misleading here on purpose.
TEST(Contact, SaysWhatToTypeWhere) {
  using enum ErrorReason;
  const std::string moved = "; if it has a new address, put that into the 'meta' lines of the key file";
  const Address far{"m1", 7600}, here{"127.0.0.1", 7700};
  const auto next = [&](ErrorCode code, ErrorReason reason, const Address& address, bool installed = true) {
    return NextAfter({code, "no answer in time: Connection refused, it is not the primary", reason}, address,
                     installed);
  };
  EXPECT_EQ(
      next(ErrorCode::kAuthFailed, kNone, far),
      "if that is your cluster's metaserver, install its key: ssh m1 cat /etc/shoal/cluster.key | shoal key install --replace");
  EXPECT_EQ(next(ErrorCode::kAuthFailed, kNone, far, false), "use the key file of that cluster: --key FILE");
  EXPECT_EQ(
      next(ErrorCode::kUnavailable, kNoAnswer, far),
      "check that m1 is running, and open the port there: nft insert rule inet filter input tcp dport 7600 "
      "accept && sed -i '$a insert rule inet filter input tcp dport 7600 accept' /etc/nftables.conf (with ufw: ufw allow 7600/tcp; with firewalld: firewall-cmd --permanent --add-port=7600/tcp && firewall-cmd --reload)" +
          moved);
  EXPECT_EQ(next(ErrorCode::kUnavailable, kConnectionRefused, far),
            "on m1: systemctl start shoal-metaserver; if it runs, it takes connections from other machines when "
            "/etc/shoal/metaserver.conf says listen = [::]:7600" +
                moved);
  EXPECT_EQ(next(ErrorCode::kUnavailable, kUnknownHost, far), "check the name, or give an address: --meta HOST[:PORT]");
  for (const ErrorReason why : {kNotShoal, kClosedByPeer}) {
    EXPECT_EQ(next(ErrorCode::kUnavailable, why, here),
              "give the metaserver's address: --meta HOST[:PORT]; its port is 7600 if no other was set");
  }
  for (const ErrorReason why : {kNoAnswer, kConnectionRefused, kNone}) {
    EXPECT_EQ(next(ErrorCode::kUnavailable, why, here),
              "start the metaserver (systemctl start shoal-metaserver), or give its address: --meta HOST:PORT");
  }
  EXPECT_EQ(next(ErrorCode::kTimeout, kNotPrimary, far), "shoal meta standby status");
  EXPECT_EQ(next(ErrorCode::kNotReady, kNone, far), "shoal meta standby status");
}

TEST(Contact, TheMetaserverIsToldTheReason) {
  Unreached unreached;
  unreached.Note("m3:7610",
                 Fail(ErrorCode::kUnavailable, "cannot connect to m3:7610: kein Weg", ErrorReason::kNoRoute));
  Unreached::Told told;
  unreached.Fill(&told);
  ASSERT_EQ(told.size(), 1);
  EXPECT_EQ(WhyUnreached::Of(told[0]).text, "kein Weg");
  EXPECT_EQ(WhyUnreached::Of(told[0]).reason, ErrorReason::kNoRoute);
}

TEST(Contact, OnlyAPeerThatSendsNoReasonIsUnderstoodByItsText) {
  const auto firewall = [](const char* why, ErrorReason reason = ErrorReason::kNone) {
    pb::Unreachable told;
    told.set_why(why);
    told.set_reason(static_cast<uint32_t>(reason));
    return MayBeFirewall(WhyUnreached::Of(told).reason);
  };
  EXPECT_TRUE(firewall("no answer in time"));
  EXPECT_TRUE(firewall("No route to host"));
  EXPECT_FALSE(firewall("Connection refused"));
  EXPECT_FALSE(firewall("router:7610 gives no answer", ErrorReason::kConnectionRefused));
}

}  // namespace
}  // namespace shoal
