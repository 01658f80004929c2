// Requests to the member that serves the page. Keys use the server's encoding: ASCII with %XX for other bytes.

export const hasToken = () => sessionStorage.getItem("token") !== null;

export async function request(name, parameters, signal) {
    const escape = value => encodeURIComponent(value).replace(/%25(?=[0-9A-F]{2})/g, "%");
    const query = Object.entries(parameters).map(([name, value]) => `${name}=${escape(value)}`).join("&");
    const headers = hasToken() ? {authorization: sessionStorage.getItem("token")} : {};
    const response = await fetch(`api/${name}?${query}`, {headers, signal});
    if (response.ok) return response;
    throw Object.assign(new Error((await response.text()).trim()), {status: response.status});
}

export const read = async (name, parameters, signal) => (await request(name, parameters, signal)).json();

export async function signIn(name, password) {
    const response = await fetch("api/sign-in", {method: "POST", body: JSON.stringify({name, password})});
    const answer = await response.json();
    if (!response.ok) throw new Error(answer.message);
    sessionStorage.setItem("token", answer.token);
}

export const signOut = () => sessionStorage.removeItem("token");

/** Repeats a task until `signal` aborts. `pause` maps its duration to a delay in ms. Hidden tabs skip the task. */
export async function repeat(task, pause, signal) {
    while (!signal?.aborted) {
        const start = performance.now();
        if (!document.hidden) await task();
        await new Promise(resolve => setTimeout(resolve, pause(performance.now() - start)));
    }
}
