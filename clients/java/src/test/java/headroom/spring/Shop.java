package headroom.spring;

import static org.springframework.security.config.Customizer.withDefaults;

import headroom.servlet.Identity;
import jakarta.servlet.DispatcherType;
import jakarta.servlet.Filter;
import jakarta.servlet.ServletContextEvent;
import jakarta.servlet.ServletContextListener;
import jakarta.servlet.http.HttpServlet;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletResponse;
import jakarta.websocket.DeploymentException;
import jakarta.websocket.OnOpen;
import jakarta.websocket.server.ServerContainer;
import jakarta.websocket.server.ServerEndpoint;
import java.io.IOException;
import java.util.Map;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.atomic.AtomicInteger;
import org.springframework.boot.actuate.endpoint.annotation.Endpoint;
import org.springframework.boot.actuate.endpoint.annotation.ReadOperation;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.web.servlet.FilterRegistrationBean;
import org.springframework.boot.web.servlet.ServletRegistrationBean;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.security.config.annotation.web.builders.HttpSecurity;
import org.springframework.security.core.userdetails.User;
import org.springframework.security.core.userdetails.UserDetailsService;
import org.springframework.security.web.SecurityFilterChain;
import org.springframework.web.bind.annotation.CrossOrigin;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.RestController;
import org.springframework.web.servlet.HandlerInterceptor;
import org.springframework.web.servlet.ModelAndView;
import org.springframework.web.servlet.config.annotation.InterceptorRegistry;
import org.springframework.web.servlet.config.annotation.WebMvcConfigurer;
import org.springframework.web.servlet.function.RouterFunction;
import org.springframework.web.servlet.function.RouterFunctions;
import org.springframework.web.servlet.function.ServerResponse;

/** An application with many ordinary parts. Each password is "secret", and names that begin with "pro" pay. */
@Configuration(proxyBeanMethods = false)
@EnableAutoConfiguration
class Shop implements WebMvcConfigurer {
    static final AtomicInteger RUNS = new AtomicInteger();
    static final AtomicInteger LOGINS = new AtomicInteger();
    static final BlockingQueue<CompletableFuture<String>> JOBS = new LinkedBlockingQueue<>();

    static String run() {
        return "run " + RUNS.incrementAndGet();
    }

    @Bean
    SecurityFilterChain security(HttpSecurity http) throws Exception {
        return http.httpBasic(withDefaults()).formLogin(withDefaults()).csrf(csrf -> csrf.disable())
                .authorizeHttpRequests(paths -> paths.dispatcherTypeMatchers(DispatcherType.ERROR).permitAll()
                        .requestMatchers(request -> request.getRequestURI().contains("/private/")).authenticated()
                        .requestMatchers(request -> request.getRequestURI().endsWith("/admin")).hasRole("ADMIN")
                        .anyRequest().permitAll())
                .build();
    }

    @Bean
    UserDetailsService users() {
        return name -> {
            LOGINS.incrementAndGet();
            return User.withUsername(name).password("{noop}secret").build();
        };
    }

    @Bean
    Plans plans() {
        return user -> user.getName().startsWith("pro") ? "pro" : "free";
    }

    /** Like many, it cannot cope with a request that its authentication has not seen. */
    @Bean
    Identity identity() {
        return request -> request.getRequestURI().contains("/own/")
                ? Map.of("plan", request.getAttribute("plan").toString()) : Map.of();
    }

    @Override
    public void addInterceptors(InterceptorRegistry registry) {
        registry.addInterceptor(new HandlerInterceptor() {
            @Override
            public boolean preHandle(HttpServletRequest request, HttpServletResponse response, Object handler)
                    throws IOException {
                request.setAttribute("plan", request.getHeader("X-Plan"));
                if (request.getHeader("X-Plan") == null && !request.getMethod().equals("OPTIONS")) {
                    response.sendError(401);
                    return false;
                }
                return true;
            }
        }).addPathPatterns("/own/**");
    }

    /** It runs before Spring Security, and sends its answer at once. */
    @Bean
    FilterRegistrationBean<Filter> tokens() {
        FilterRegistrationBean<Filter> filter = new FilterRegistrationBean<>((request, response, chain) -> {
            HttpServletResponse answer = (HttpServletResponse) response;
            answer.setHeader("Access-Control-Allow-Origin", "*");
            answer.setHeader("Authorization", "a token");
            answer.getWriter().append("a token").close();
        });
        filter.addUrlPatterns("/token");
        filter.setOrder(-1000);
        return filter;
    }

    @Bean
    RouterFunction<ServerResponse> functional() {
        return RouterFunctions.route().GET("/functional", request -> ServerResponse.ok().body(run())).build();
    }

    @Bean
    ServletRegistrationBean<HttpServlet> otherServlet() {
        return new ServletRegistrationBean<>(new HttpServlet() {
            private static final long serialVersionUID = 1;

            @Override
            protected void doGet(HttpServletRequest request, HttpServletResponse response) throws IOException {
                response.getWriter().print(run());
            }
        }, "/servlet");
    }

    @Bean
    ServletContextListener sockets() {
        return new ServletContextListener() {
            @Override
            public void contextInitialized(ServletContextEvent event) {
                try {
                    ((ServerContainer) event.getServletContext().getAttribute(ServerContainer.class.getName()))
                            .addEndpoint(Socket.class);
                } catch (DeploymentException failure) {
                    throw new IllegalStateException(failure);
                }
            }
        };
    }

    @Bean
    Stock stock() {
        return new Stock();
    }

    @ServerEndpoint("/socket")
    public static class Socket {
        @OnOpen
        public void open() {
            run();
        }
    }

    @Endpoint(id = "stock")
    public static class Stock {
        @ReadOperation
        public String read() {
            return run();
        }
    }

    @RestController
    static class Handlers {
        @GetMapping({"/plain", "/private/plain", "/admin", "/login-like"})
        String plain() {
            return run();
        }

        @CrossOrigin
        @RateLimit(cost = 10)
        @GetMapping({"/export", "/private/export", "/own/export"})
        String export() {
            return run();
        }

        @GetMapping("/callable")
        Callable<String> callable() {
            return Shop::run;
        }

        @GetMapping("/job")
        CompletableFuture<String> job() {
            CompletableFuture<String> job = new CompletableFuture<>();
            JOBS.add(job);
            return job;
        }

        @GetMapping("/crash")
        String crash() {
            throw new IllegalStateException(run());
        }

        @GetMapping("/forward")
        ModelAndView forward() {
            return new ModelAndView("forward:/export");
        }
    }

    @RestController
    @RateLimit(exempt = true)
    static class Free {
        @GetMapping("/free")
        String free() {
            return run();
        }

        @GetMapping("/free/crash")
        String crash() {
            throw new IllegalStateException(run());
        }

        @GetMapping("/free/forward")
        ModelAndView forward() {
            return new ModelAndView("forward:/export");
        }
    }

    @RestController
    @RateLimit(cost = 5, limits = "per-key")
    static class Reports {
        @GetMapping("/reports")
        String list() {
            return run();
        }

        @RateLimit(cost = 7, limits = "per-user")
        @GetMapping("/reports/new")
        String create() {
            return run();
        }
    }
}
