import { io } from "socket.io-client";
import "./style.css";

const app = document.querySelector("#app");
app.innerHTML = `
  <h1>Board</h1>
  <p role="status">offline</p>
  <form><input name="text" aria-label="Card" required> <button>Add</button></form>
  <button id="statistics">Statistics</button>
  <aside></aside>
  <ul></ul>`;
const status = app.querySelector("[role=status]");
const list = app.querySelector("ul");
const form = app.querySelector("form");
const item = (text) => Object.assign(document.createElement("li"), { textContent: text });

const socket = io();
socket.on("cards", (cards) => {
  list.replaceChildren(...cards.map(item));
  status.textContent = "live";
});
socket.on("card", (text) => list.prepend(item(text)));
socket.on("disconnect", () => {
  status.textContent = "offline";
});

form.addEventListener("submit", async (event) => {
  event.preventDefault();
  const response = await fetch("/api/cards", {
    method: "POST",
    body: new URLSearchParams(new FormData(form)),
  });
  if (response.ok) form.reset();
  else alert("The card was not saved.");
});

app.querySelector("#statistics").addEventListener("click", async () => {
  const { statistics } = await import("./statistics.mjs");
  app.querySelector("aside").textContent = await statistics();
});
