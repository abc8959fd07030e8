package chronik.conformance;

import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import org.apache.kafka.common.acl.AccessControlEntry;
import org.apache.kafka.common.acl.AclBinding;
import org.apache.kafka.common.acl.AclBindingFilter;
import org.apache.kafka.common.internals.Plugin;
import org.apache.kafka.server.authorizer.AclCreateResult;
import org.apache.kafka.server.authorizer.AclDeleteResult;
import org.apache.kafka.server.authorizer.Authorizer;
import scala.Option;

/** Stands for the authorizer of a broker in another process: a super user lists and changes the ACLs over Kafka's protocol. */
record OutsideAuthorizer(BrokerProcess broker) {
    Option<Plugin<Authorizer>> plugin() {
        Authorizer authorizer = Stub.of(Authorizer.class, Map.of(
            "acls", arguments -> acls((AclBindingFilter) arguments[0]),
            "createAcls", arguments -> create((List<?>) arguments[1]),
            "deleteAcls", arguments -> delete((List<?>) arguments[1])
        ));
        return Option.apply(Plugin.wrapInstance(authorizer, null, Security.AUTHORIZER));
    }

    List<AclBinding> acls(AclBindingFilter filter) throws Exception {
        var ofResource = new AclBindingFilter(filter.patternFilter(), AclBindingFilter.ANY.entryFilter());
        var stored = broker.sharedAdmin().describeAcls(ofResource).values().get().stream();
        return stored.map(acl -> withType(acl, "User", broker.security.principalType)).filter(filter::matches).toList();
    }

    private List<?> create(List<?> acls) throws Exception {
        broker.sharedAdmin().createAcls(acls.stream().map(acl -> asStored((AclBinding) acl)).toList()).all().get();
        return acls.stream().map(acl -> CompletableFuture.completedFuture(AclCreateResult.SUCCESS)).toList();
    }

    private List<?> delete(List<?> filters) throws Exception {
        var deleted = acls(AclBindingFilter.ANY).stream()
            .filter(acl -> filters.stream().anyMatch(filter -> ((AclBindingFilter) filter).matches(acl))).toList();
        broker.sharedAdmin().deleteAcls(deleted.stream().map(acl -> asStored(acl).toFilter()).toList()).all().get();
        var results = deleted.stream().map(AclDeleteResult.AclBindingDeleteResult::new).toList();
        return List.of(CompletableFuture.completedFuture(new AclDeleteResult(results)));
    }

    private AclBinding asStored(AclBinding acl) {
        return withType(acl, broker.security.principalType, "User");
    }

    private static AclBinding withType(AclBinding acl, String before, String after) {
        AccessControlEntry entry = acl.entry();
        String principal = entry.principal().replaceFirst("^" + before + ":", after + ":");
        return new AclBinding(acl.pattern(), new AccessControlEntry(principal, entry.host(), entry.operation(), entry.permissionType()));
    }
}
