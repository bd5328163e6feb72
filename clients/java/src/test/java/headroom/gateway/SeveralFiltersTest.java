package headroom.gateway;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import headroom.http.Caller;
import headroom.junit.HeadroomNode;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.logging.Logger;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.MethodOrderer;
import org.junit.jupiter.api.Order;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestMethodOrder;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.springframework.boot.WebApplicationType;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.cloud.gateway.config.GatewayProperties;
import org.springframework.cloud.gateway.event.RefreshRoutesEvent;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.core.NestedExceptionUtils;

/** The routes are in several-filters.yaml. */
@TestMethodOrder(MethodOrderer.OrderAnnotation.class)
class SeveralFiltersTest {
    @RegisterExtension
    static final HeadroomNode NODE = HeadroomNode.withLimits("""
            rules:
              - {name: public, when: {path: "/public/*"}, action: allow}
              - {name: internal, when: {host: internal}, action: allow}
            limits:
              - {name: per-tenant, key: tenant, quota: 100/lifetime}
              - {name: a, key: api_key, quota: 2/lifetime}
              - {name: b, key: api_key, quota: 100/lifetime, overrides: [{when: {plan: pro}, quota: 999/lifetime}]}
              - {name: c, key: api_key, quota: 100/lifetime}
            """);

    private static final Logger LOG = Logger.getLogger("headroom");
    private static final List<String> WARNINGS = new CopyOnWriteArrayList<>();
    private static ConfigurableApplicationContext gateway;

    @BeforeAll
    static void startWithAllRoutes() {
        gateway = start();
        LOG.setFilter(line -> WARNINGS.add(line.getMessage()));
    }

    @AfterAll
    static void stop() {
        gateway.close();
        LOG.setFilter(null);
    }

    @ParameterizedTest
    @CsvSource({"/default, 0, 0", "/own, 2, 0", "/cost, 6, 6", "/bare, 2, 2", "/list, 2, 2", "/two, 2, 10",
        "/equal, 4, 0"})
    void eachFilterChargesItsOwnLimits(String path, long ofB, long ofC) {
        Caller caller = newCaller();
        assertEquals(List.of(200, 200, 429), caller.statuses(3, path));
        assertEquals(List.of(ofB, ofC), List.of(caller.used("b"), caller.used("c")));
    }

    @ParameterizedTest
    @CsvSource({"/removed", "/replaced", "/svc/public/file", "/host"})
    void aRewriteForTheUpstreamLosesNoLimit(String path) {
        Caller caller = newCaller();
        assertEquals(200, caller.send(path).statusCode());
        assertEquals(1, caller.used("b"));
    }

    @Test
    void aRemovedPlanStaysRemoved() {
        assertTrue(policyOfPro("/own").contains("q=999"));
        assertTrue(policyOfPro("/plan").contains("q=100"));
    }

    @ParameterizedTest
    @CsvSource({"plan, plan", "replaced, api_key"})
    void anIgnoredValueIsLoggedWithTheArgumentThatReadsIt(String route, String attribute) {
        newCaller().send("/" + route, "X-Plan", "pro");
        String pattern = ".*route " + route + " .*headroom.read." + attribute + " .*";
        Caller.until(pattern, () -> WARNINGS.stream().anyMatch(line -> line.matches(pattern)));
    }

    @Test
    void argumentsChooseWhereAnAttributeIsRead() {
        Caller caller = newCaller();
        caller.send("/chosen", "X-Tenant", "acme");
        assertEquals(List.of(1L, 1L, 0L), List.of(caller.used("per-tenant", "tenant", "acme"),
                caller.used("b", "api_key", "verified"), caller.used("b")));
    }

    @Test
    void aRefreshForgetsTheOldArguments() {
        gateway.getBean(GatewayProperties.class).getRoutes().stream().filter(route -> route.getId().equals("changing"))
                .forEach(route -> route.getFilters().get(0).addArg("headroom.limits", "c"));
        gateway.publishEvent(new RefreshRoutesEvent(this));
        Caller.until("the route has changed", () -> {
            Caller caller = newCaller();
            caller.send("/changing");
            return List.of(caller.used("a"), caller.used("b"), caller.used("c")).equals(List.of(1L, 0L, 1L));
        });
    }

    @ParameterizedTest
    @CsvSource({"misspelt, headroom.costs", "unknown-attribute, headroom.read.tennant"})
    @Order(Integer.MAX_VALUE) // A gateway that closes takes the JVM's shared event loops with it.
    void aMisspeltArgumentStopsTheStart(String profile, String argument) {
        Exception failure = assertThrows(Exception.class, () -> start("spring.profiles.active=" + profile).close());
        assertTrue(NestedExceptionUtils.getMostSpecificCause(failure).getMessage().contains(argument));
    }

    private static String policyOfPro(String path) {
        return newCaller().send(path, "X-Plan", "pro").headers().allValues("RateLimit-Policy").toString();
    }

    private static Caller newCaller() {
        return new Caller(gateway.getEnvironment().getRequiredProperty("local.server.port", Integer.class), "",
                NODE.client());
    }

    private static ConfigurableApplicationContext start(String... properties) {
        return new SpringApplicationBuilder(GatewayTest.Gateway.class).web(WebApplicationType.REACTIVE)
                .properties(properties).properties("spring.config.name=several-filters",
                        "headroom.nodes=" + NODE.address()).run();
    }
}
